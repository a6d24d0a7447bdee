package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/base/wait"
)

// IngestState says whether the incident store has caught up with the dead-letter topics.
type IngestState string

// The ingest states. In any state but IngestCurrent, query results may lack dead letters.
const (
	IngestCurrent IngestState = "current" // the store has every dead letter that existed when the check began
	IngestBehind  IngestState = "behind"
	IngestFailing IngestState = "failing" // the DLQ service cannot read or store dead letters
	IngestUnknown IngestState = "unknown" // the check failed
)

// IngestStatus is the result of comparing a store with the dead-letter topics.
type IngestStatus struct {
	State IngestState `json:"state"`
	// Unread is how many offsets the store has yet to ingest, counting transaction markers. It is 0 if the check failed.
	Unread int64 `json:"unread"`
	// Detail names the lagging topics, or the error. It is empty for IngestCurrent.
	Detail string `json:"detail,omitempty"`
	// LeftOut lists the topics whose stored, open dead letters no answer includes, because they belong to no source.
	LeftOut []string `json:"left_out,omitempty"`
}

// LeftOutWarning describes LeftOut, or returns "".
func (s IngestStatus) LeftOutWarning() string {
	if len(s.LeftOut) == 0 {
		return ""
	}
	return "the store's open dead letters of " + firstTopics(s.LeftOut) + " are left out, because they belong to no source: " +
		"if they are yours, list all your dead-letter topics in dead_letters.topics"
}

// Warning returns the text to show beside a query result that may be incomplete, or "" if the store is
// current.
func (s IngestStatus) Warning() string {
	switch s.State {
	case IngestBehind:
		return "dead letters are missing from this answer: " + s.Detail + ". If this lasts, check that the DLQ service is running, and its health"
	case IngestFailing:
		return "dead letters may be missing from this answer, because ingest is failing: " + s.Detail
	case IngestUnknown:
		return "cannot tell whether dead letters are missing from this answer: " + s.Detail
	case IngestCurrent:
	}
	return ""
}

// IngestChecker reports whether the incident store lags behind the topics.
type IngestChecker interface {
	// CheckIngest reports whether the store has every dead letter of the topics. It takes a few seconds at most. Call
	// it before a query, to learn whether the result will be complete.
	CheckIngest(ctx context.Context) IngestStatus
}

const (
	// IngestCheckTimeout limits CheckIngest, so that queries to the store still work while the brokers are
	// down.
	IngestCheckTimeout = 5 * time.Second
	// catchUpWait is how long CheckIngest waits for the DLQ service to store new dead letters, so that steady
	// traffic is not reported as lag.
	catchUpWait = 500 * time.Millisecond
	catchUpPoll = 50 * time.Millisecond
	// maxLagTopics is how many lagging topics IngestStatus.Detail names.
	maxLagTopics = 3
)

// CheckIngest implements IngestChecker. It queries the brokers and the store directly, because the DLQ service
// may be dead or unable to write.
func (d *storeOperations) CheckIngest(ctx context.Context) IngestStatus {
	ctx, cancel := context.WithTimeout(ctx, IngestCheckTimeout)
	defer cancel()
	leftOut, err := d.store.LeftOut(ctx)
	if err != nil {
		return IngestStatus{State: IngestUnknown, Detail: err.Error()}
	}
	status := d.compareWithTopics(ctx)
	status.LeftOut = leftOut
	return status
}

func (d *storeOperations) compareWithTopics(ctx context.Context) IngestStatus {
	unread, listed, err := d.deadLetterExtents(ctx)
	if err != nil {
		return IngestStatus{State: IngestUnknown, Detail: "list the end offsets of dead-letter topics: " + err.Error()}
	}
	for began := time.Now(); ; {
		if unread, err = d.unread(ctx, unread); err != nil {
			return IngestStatus{State: IngestUnknown, Detail: err.Error()}
		}
		if len(unread) == 0 {
			break
		}
		if time.Since(began) >= catchUpWait || !wait.Sleep(ctx, catchUpPoll) {
			return behind(unread)
		}
	}
	if err := checkVisible(ctx, d.cluster.Chart, nil, listed); err != nil {
		return IngestStatus{State: IngestUnknown, Detail: err.Error()}
	}
	return IngestStatus{State: IngestCurrent}
}

// deadLetterExtents also returns the names of all visible topics.
func (d *storeOperations) deadLetterExtents(ctx context.Context) (extents []Extent, listed []string, err error) {
	if d.cluster.Chart == nil || d.opts.IsDeadLetter == nil {
		return nil, nil, errNoOffsetLister
	}
	listed, err = d.cluster.Chart.Topics(ctx)
	topics := slices.DeleteFunc(slices.Clone(listed), func(t string) bool { return !d.opts.IsDeadLetter(t) })
	if err != nil || len(topics) == 0 {
		return nil, listed, err
	}
	extents, err = d.cluster.Chart.Extents(ctx, topics, time.Time{})
	return extents, listed, err
}

var errNoOffsetLister = errors.New("the ingest check needs Cluster.Chart and Places.IsDeadLetter")

func (d *storeOperations) unread(ctx context.Context, extents []Extent) ([]Extent, error) {
	isEmpty := func(e Extent) bool { return e.From >= e.Below }
	extents = slices.DeleteFunc(slices.Clone(extents), isEmpty)
	logs := make([]Log, len(extents))
	for i, e := range extents {
		logs[i] = e.Log
	}
	next, err := d.store.NextOfAll(ctx, logs)
	if err != nil {
		return nil, err
	}
	for i := range extents {
		extents[i].From = max(extents[i].From, next[i])
	}
	return slices.DeleteFunc(extents, isEmpty), nil
}

// behind returns the status of a lagging store. It names the topics with the most unread offsets.
func behind(unread []Extent) IngestStatus {
	s := IngestStatus{State: IngestBehind}
	counts := map[string]int64{}
	for _, e := range unread {
		counts[e.Log.Topic] += e.Below - e.From
		s.Unread += e.Below - e.From
	}
	var topics []string
	for _, t := range talliesOf(counts) {
		topics = append(topics, t.Name)
	}
	noun := "offsets"
	if s.Unread == 1 {
		noun = "offset"
	}
	s.Detail = fmt.Sprintf("the incident store has not read %d %s of %s", s.Unread, noun, firstTopics(topics))
	return s
}

func firstTopics(topics []string) string {
	if more := len(topics) - maxLagTopics; more > 0 {
		return fmt.Sprintf("%s, and %d more", strings.Join(topics[:maxLagTopics], ", "), more)
	}
	return strings.Join(topics, ", ")
}
