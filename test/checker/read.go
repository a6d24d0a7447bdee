package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// readWait is the timeout for reading records that are already in a topic.
	readWait = 2 * time.Minute
	// quiet is how long the target topics must receive no record before the checker assumes that no more will come.
	quiet = 4 * time.Second
	// unnumbered is the record number for records that are not in the plan.
	unnumbered = -1
	// numberHeader has the run's id and the record's number. A null or empty value could not identify its record.
	numberHeader = "n"
	tenantHeader = "tenant"
)

type topicPartition struct {
	topic     string
	partition int32
}

func (p topicPartition) String() string { return fmt.Sprintf("%s/%d", p.topic, p.partition) }

// connect makes a client that finds a new leader quickly.
func (r *run) connect(opts ...kgo.Opt) (*kgo.Client, error) {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(r.seeds()...), kgo.MetadataMinAge(200*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 200 * time.Millisecond }))...)
	if err != nil {
		return nil, fmt.Errorf("connect to %v: %w", r.seeds(), err)
	}
	return c, nil
}

// readTargets reads the targets and the dead-letter topic until no record has arrived for a while. Until the
// deadline, it also keeps reading while an expected record is missing or a cancelled record is not yet due.
// The second result describes the partitions in which an open transaction hides records.
func (r *run) readTargets(ctx context.Context, want map[int]sourceRecord, deadline time.Time) (got map[int][]arrived, unread []string, err error) {
	missing, lastCancelled := 0, int64(0)
	for _, w := range want {
		if w.duty() == deliver {
			missing++
		} else {
			lastCancelled = max(lastCancelled, w.lastDue())
		}
	}
	topics := append(r.targets(), r.deadLetters())
	ends, err := r.ends(ctx, topics)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithDeadline(ctx, deadline.Add(readWait))
	defer cancel()
	got = make(map[int][]arrived, missing)
	last := time.Now()
	isolation := kgo.ReadCommitted()
	if r.o.delivery == atLeastOnce {
		isolation = kgo.ReadUncommitted() // Java's default
	}
	err = r.consume(ctx, topics, func(rec *kgo.Record) {
		if p := (topicPartition{rec.Topic, rec.Partition}); rec.Offset+1 >= ends[p] {
			delete(ends, p)
		}
		if rec.Attrs.IsControl() {
			return
		}
		last = time.Now()
		n := r.number(rec)
		if w, ok := want[n]; ok && len(got[n]) == 0 && w.duty() == deliver {
			missing--
		}
		got[n] = append(got[n], arrived{rec.Topic, rec.Partition, rec.Offset, rec.Timestamp.UnixMilli(), rec})
	}, func() bool {
		complete := missing == 0 && time.Since(time.UnixMilli(lastCancelled)) > quiet
		return len(ends) == 0 && time.Since(last) > quiet && (complete || time.Now().After(deadline))
	}, kgo.KeepControlRecords(), kgo.FetchIsolationLevel(isolation))
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return nil, nil, fmt.Errorf("read the targets: %w", err)
	}
	for p, end := range ends {
		unread = append(unread, fmt.Sprintf("%v cannot be read up to %d", p, end))
	}
	for _, copies := range got {
		slices.SortStableFunc(copies, func(a, b arrived) int { return cmp.Compare(a.at, b.at) })
	}
	return got, unread, nil
}

// ends returns the high watermarks of the partitions that are not empty.
func (r *run) ends(ctx context.Context, topics []string) (map[topicPartition]int64, error) {
	var listed kadm.ListedOffsets
	var err error
	if !await(ctx, readWait, func() bool {
		listed, err = kadm.NewClient(r.client).ListEndOffsets(ctx, topics...)
		err = errors.Join(err, listed.Error())
		return err == nil
	}) {
		return nil, fmt.Errorf("list the offsets of %v: %w", topics, err)
	}
	ends := map[topicPartition]int64{}
	listed.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			ends[topicPartition{end.Topic, end.Partition}] = end.Offset
		}
	})
	return ends, nil
}

// consume reads topics from their start with read_committed unless opts say otherwise, until done returns true or ctx ends.
func (r *run) consume(ctx context.Context, topics []string, each func(*kgo.Record), done func() bool, opts ...kgo.Opt) error {
	// Fetch rarely and in bulk, to leave the CPU to the brokers and the schedulers.
	c, err := r.connect(append([]kgo.Opt{
		kgo.ConsumeTopics(topics...), kgo.FetchMinBytes(256 << 10), kgo.FetchMaxWait(200 * time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	}, opts...)...)
	if err != nil {
		return err
	}
	defer c.Close()
	for !done() {
		poll, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		fs := c.PollFetches(poll)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		fs.EachRecord(each)
	}
	return nil
}

func (r *run) number(rec *kgo.Record) int {
	id, number, _ := strings.Cut(value(rec, numberHeader), " ")
	if id != r.id {
		return unnumbered
	}
	n, err := strconv.Atoi(number)
	if err != nil {
		return unnumbered
	}
	return n
}
