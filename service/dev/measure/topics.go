package measure

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

// ErrLeft reports that a topic of the run could not be deleted.
var ErrLeft = errors.New("a benchmark topic was not deleted")

// adminWait is the timeout of one admin request.
const adminWait = time.Minute

// Topics names the topics that a run creates. They must not exist yet.
type Topics struct {
	Source, DeadLetters string
	Copy                string // the target of the baseline copy without a scheduler; empty to skip the baseline
	Targets             []string
}

// NewTopics returns unique topic names for a run that starts at now. The source's name ends in suffix.
func NewTopics(prefix, suffix string, targets int, now time.Time) Topics {
	base := prefix + "-" + strconv.FormatInt(now.UnixMilli(), 36)
	t := Topics{Source: base + suffix, DeadLetters: base + "-dlq", Copy: base + "-copy"}
	for n := range targets {
		t.Targets = append(t.Targets, base+"-target-"+strconv.Itoa(n+1))
	}
	return t
}

// All returns the topic names in the order of their creation. The source is last, so that its targets exist when a
// scheduler finds it.
func (t Topics) All() []string {
	all := append([]string{t.DeadLetters}, t.Targets...)
	if t.Copy != "" {
		all = append(all, t.Copy)
	}
	return append(all, t.Source)
}

// create creates the topics, and returns a function that deletes them. Call that function even if create fails. The
// deletion ignores ctx and is aborted only by the second context, hurry; its error then names the remaining topics.
func (t Topics) create(ctx, hurry context.Context, admin *kafkaadmin.Admin, partitions int32, replication int16) (remove func() error, err error) {
	var made []string
	remove = func() error {
		var errs []error
		for _, name := range slices.Backward(made) {
			errs = append(errs, deleteTopic(hurry, admin, name))
		}
		return errors.Join(errs...)
	}
	for _, name := range t.All() {
		// Remember the name before the request: the topic may be created even if the request times out.
		made = append(made, name)
		if err := createTopic(ctx, admin, name, partitions, replication); err != nil {
			if errors.Is(err, kafkaadmin.ErrTopicExists) {
				made = made[:len(made)-1]
			}
			return remove, err
		}
	}
	return remove, nil
}

func createTopic(ctx context.Context, admin *kafkaadmin.Admin, name string, partitions int32, replication int16) error {
	ctx, cancel := context.WithTimeout(ctx, adminWait)
	defer cancel()
	return admin.CreateTopic(ctx, name, partitions, replication, map[string]string{
		// Lateness is measured by the broker's clock.
		"message.timestamp.type": "LogAppendTime",
		// Retention must not delete records before they are counted.
		"retention.ms": "-1", "retention.bytes": "-1",
	})
}

func deleteTopic(ctx context.Context, admin *kafkaadmin.Admin, name string) error {
	ctx, cancel := context.WithTimeout(ctx, adminWait)
	defer cancel()
	err := admin.DeleteTopic(ctx, name)
	if err == nil || errors.Is(err, connection.ErrUnknownTopic) {
		return nil
	}
	return fmt.Errorf("%w: delete %s by hand: %w", ErrLeft, name, err)
}
