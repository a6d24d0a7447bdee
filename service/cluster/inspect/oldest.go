package inspect

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// Backlog holds, for each partition of a source topic, the oldest record that may still be pending. Kafka's retention would
// delete that record before any other pending record.
type Backlog struct {
	id    offset.TopicID
	first map[int32]delay.Record
	sets  map[int32]*offset.Set // the decoded commits
	ends  map[int32]int64
}

// ReadBacklog reads the record at each committed offset, or at the log start if there is no usable commit. It
// fails if any partition's first record cannot be determined.
func ReadBacklog(ctx context.Context, admin *kafkaadmin.Admin, group, topic string) (Backlog, error) {
	states, err := admin.DescribeTopics(ctx, topic)
	if err != nil {
		return Backlog{}, err
	}
	if err := states[topic].Err; err != nil {
		return Backlog{}, fmt.Errorf("describe topic %s: %w", topic, err)
	}
	committed, err := admin.LastCommitted(ctx, group, topic)
	if err != nil {
		return Backlog{}, err
	}
	bounds, err := admin.Bounds(ctx, topic)
	if err != nil {
		return Backlog{}, err
	}
	b := Backlog{id: states[topic].ID, sets: map[int32]*offset.Set{}, ends: map[int32]int64{}}
	from := map[int32]int64{}
	for p, log := range bounds {
		at := int64(-1)
		if c, ok := committed[topic][p]; ok && c.Offset <= log.End {
			at = inspectCommit(&preflight.Source{}, p, b.id, c)
			b.sets[p] = decodeCommit(b.id, c)
			b.ends[p] = log.End
		}
		at = max(at, log.Start)
		if at < log.End {
			from[p] = at
		}
	}
	if b.first, err = admin.FirstRecords(ctx, topic, from); err != nil {
		return Backlog{}, err
	}
	for _, p := range slices.Sorted(maps.Keys(from)) {
		switch rec, ok := b.first[p]; {
		case !ok:
			return Backlog{}, fmt.Errorf("%s/%d has an open or aborted transaction at offset %d, which may hide records: try again once it has ended and the scheduler has read it", topic, p, from[p])
		case rec.Timestamp < 0:
			return Backlog{}, fmt.Errorf("the record at offset %d of %s/%d has no timestamp", rec.Offset, topic, p)
		}
	}
	return b, nil
}

// Empty reports whether nothing is pending.
func (b Backlog) Empty() bool { return len(b.first) == 0 }

// Age returns the age of the oldest record, or 0 if there is none.
func (b Backlog) Age(now time.Time) (age time.Duration) {
	for _, rec := range b.first {
		age = max(age, now.Sub(safejson.Time(rec.Timestamp)))
	}
	return age
}

// LongestDelay returns the longest time from timestamp to due time among the pending records, or
// the source's preflight.PlannedDelay if that is longer. It reads the whole backlog.
func (b Backlog) LongestDelay(ctx context.Context, c *config.Config, topic string) (time.Duration, error) {
	sources, err := setup.NewSources(c)
	if err != nil {
		return 0, err
	}
	fetcher, err := setup.SmallFetcher(c)
	if err != nil {
		return 0, err
	}
	defer fetcher.Close()
	src, _ := c.SourceFor(topic)
	longest := preflight.PlannedDelay(src.MaxDelay, src.CarriesAuto())
	source := sources.Of(topic)
	var running errgroup.Group
	running.SetLimit(parallelScans)
	partitions := slices.Collect(maps.Keys(b.first))
	risks := make([]preflight.Risk, len(partitions))
	for i, id := range partitions {
		running.Go(func() error {
			progress := newLazyProgress(source, func() (*offset.Set, error) { return loadSet(ctx, c, b.sets[id]) })
			p := SourcePartition{Topic: topic, TopicID: b.id, ID: id, End: b.ends[id], Source: source, Commit: b.sets[id], Progress: progress}
			risks[i] = p.Risk(ctx, fetcher.Open(topic, id, b.first[id].Offset), longest)
			if why := risks[i].Err; why != "" {
				return fmt.Errorf("read the pending records of %s/%d: %s", topic, id, why)
			}
			return progress.Err()
		})
	}
	if err := running.Wait(); err != nil {
		return 0, err
	}
	for _, risk := range risks {
		// Convert with Time.Sub, which saturates; multiplying by time.Millisecond could overflow.
		longest = max(longest, time.UnixMilli(risk.DelayMillis).Sub(time.UnixMilli(0)))
	}
	return longest, nil
}
