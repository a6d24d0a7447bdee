package progress

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/cluster/logread"
	"delay-scheduler/internal/cluster/setup"
	"delay-scheduler/internal/evidence"
	"delay-scheduler/kafka"
	"delay-scheduler/scheduler"
)

const (
	// The search reads each partition of the progress topic backwards, in windows of firstWindow to maxWindow records.
	firstWindow, maxWindow = 32, 1024
	// searchBytes and searchRecords limit what is read of each partition, because a new source has no checkpoint to find. A
	// clean stop writes checkpoints last, and a running member writes them every checkpointEvery.
	searchBytes, searchRecords = 32 << 20, 20_000
)

// Source identifies a partition of a source topic.
type Source struct {
	Topic     string
	Partition int32
}

// FindTraces searches the group's progress topic for the latest checkpoints of the source partitions, and stores what it finds
// in their Traces. A topic that is missing or forbidden has no traces, because the group has then worked without it.
func FindTraces(ctx context.Context, c *config.Config, admin *kafka.Admin, wanted map[Source]*evidence.Traces) {
	if len(wanted) == 0 {
		return
	}
	s := &search{config: c, wanted: wanted, written: map[Source]int64{}}
	err := s.run(ctx, admin)
	if err == nil || kafka.Refused(err) {
		return
	}
	for _, traces := range wanted {
		traces.ProgressErr = err.Error()
		traces.Checkpoint = nil // A later one may be unread, so this one cannot prove that an offset was set back.
	}
}

type search struct {
	config  *config.Config
	wanted  map[Source]*evidence.Traces
	written map[Source]int64 // the timestamp of each checkpoint found so far
}

func (s *search) run(ctx context.Context, admin *kafka.Admin) error {
	topic := s.config.ProgressTopic()
	states, err := admin.DescribeTopics(ctx, topic)
	if err != nil {
		return err
	}
	if err := states[topic].Err; errors.Is(err, kafka.ErrUnknownTopic) || errors.Is(err, kafka.ErrForbidden) {
		return nil
	}
	bounds, err := admin.Bounds(ctx, topic)
	if err != nil {
		return err
	}
	fetcher, err := setup.Fetcher(s.config)
	if err != nil {
		return err
	}
	defer fetcher.Close()
	for _, partition := range slices.Sorted(maps.Keys(bounds)) {
		read := func(r scheduler.Range) scheduler.Stream {
			return fetcher.Recall(topic, partition, states[topic].ID, []scheduler.Range{r})
		}
		if err := s.backwards(ctx, bounds[partition], read); err != nil {
			return fmt.Errorf("read %s/%d: %w", topic, partition, err)
		}
	}
	return nil
}

// backwards reads one partition from its end, until older records cannot change the result.
func (s *search) backwards(ctx context.Context, b kafka.Bounds, read func(scheduler.Range) scheduler.Stream) error {
	from := max(b.Start, b.Stable-searchRecords)
	size := 0
	for below, n := b.Stable, int64(firstWindow); below > from && size < searchBytes; n = min(2*n, maxWindow) {
		r := scheduler.Range{From: max(below-n, from), Below: below}
		w, err := readWindow(ctx, read(r), s.config.Group.ID)
		if err != nil {
			return err
		}
		s.use(w)
		if w.records > 0 && s.foundAllSince(w.oldest) {
			return nil
		}
		below = r.From
		size += w.bytes
	}
	return nil
}

// use keeps a window's checkpoints, unless later ones are known.
func (s *search) use(w *window) {
	for at, traces := range s.wanted {
		traces.HasProgress = traces.HasProgress || w.progress[fmt.Sprintf("%s/%d", at.Topic, at.Partition)]
		found, ok := w.checkpoints[at]
		if ok && (traces.Checkpoint == nil || found.written > s.written[at]) {
			traces.Checkpoint = &found.Checkpoint
			s.written[at] = found.written
		}
	}
}

func (s *search) foundAllSince(timestamp int64) bool {
	for at, traces := range s.wanted {
		if traces.Checkpoint == nil || s.written[at] < timestamp {
			return false
		}
	}
	return true
}

// window is what a range of the progress topic says.
type window struct {
	checkpoints    map[Source]stampedCheckpoint // the last of each source partition
	progress       map[string]bool              // has TOPIC/PARTITION of each record with completed offsets
	records, bytes int
	oldest         int64 // the first record's timestamp
}

type stampedCheckpoint struct {
	evidence.Checkpoint

	written int64
}

func readWindow(ctx context.Context, stream scheduler.Stream, group string) (*window, error) {
	w := &window{checkpoints: map[Source]stampedCheckpoint{}, progress: map[string]bool{}}
	var failure error // The stream retries by itself.
	for b, err := range logread.Batches(ctx, stream) {
		if err != nil {
			return nil, errors.Join(err, failure)
		}
		failure = b.Err
		if kafka.Refused(failure) {
			return nil, failure
		}
		for i := range b.Records {
			w.add(&b.Records[i], group)
		}
	}
	return w, nil
}

func (w *window) add(rec *delay.Record, group string) {
	if w.records == 0 {
		w.oldest = rec.Timestamp
	}
	w.records++
	w.bytes += len(rec.Value)
	for _, c := range evidence.DecodeCheckpoints(group, rec.Value) {
		w.checkpoints[Source{c.Topic, c.Partition}] = stampedCheckpoint{c, rec.Timestamp}
	}
	// The key of a record with completed offsets is TOPIC/PARTITION/CHECKSUM.
	if end := bytes.LastIndexByte(rec.Key, '/'); end > 0 {
		w.progress[string(rec.Key[:end])] = true
	}
}
