package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/service/recordview/contentfilter"
)

// Extent is the offset range [From, Below) of a partition.
type Extent struct {
	Log         Log
	From, Below int64
}

// OffsetLister lists topics and the offset ranges of their partitions.
type OffsetLister interface {
	// Topics returns the names of all visible topics.
	Topics(ctx context.Context) ([]string, error)
	// Extents returns the offset range of every partition of the topics, from the first record at or after
	// since to the current end. A zero since means the log start. The error for a missing topic wraps
	// ErrUnknown.
	Extents(ctx context.Context, topics []string, since time.Time) ([]Extent, error)
	// CheckVisible returns an error if listed, a result of Topics, lacks selected topics because of an ACL. selected has names and
	// patterns. If it is empty, all dead-letter topics are meant.
	CheckVisible(ctx context.Context, selected, listed []string) error
}

func checkVisible(ctx context.Context, lister OffsetLister, selected, listed []string) error {
	if err := lister.CheckVisible(ctx, selected, listed); err != nil {
		return fmt.Errorf("cannot look at the dead-letter topics: %w", err)
	}
	return nil
}

// scanMargin allows for clock skew between a record's dlq-time header and its timestamp.
const scanMargin = time.Minute

// extents returns the offset ranges that may contain records that match a filter.
func (s *Scanner) extents(ctx context.Context, f *Filter) ([]Extent, error) {
	if len(f.Positions) > 0 {
		return s.around(ctx, f.Positions)
	}
	topics, err := s.topics(ctx, f.Topics)
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	since := f.Since
	if !since.IsZero() {
		// A dead letter's timestamp may be from the machine's clock, while its dlq-time is from the test clock.
		since = since.Add(-scanMargin - wall.Offset())
	}
	return s.lister.Extents(ctx, topics, since)
}

// topics expands topic patterns to names. It keeps a plain name even if the topic is missing, so that Extents
// reports it.
func (s *Scanner) topics(ctx context.Context, patterns []string) ([]string, error) {
	all, err := s.lister.Topics(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkVisible(ctx, s.lister, patterns, all); err != nil {
		return nil, err
	}
	var topics []string
	if len(patterns) == 0 {
		patterns = s.opts.Topics
		for _, pattern := range s.opts.Optional {
			topics = append(topics, matching(pattern, all)...)
		}
	}
	for _, pattern := range patterns {
		if !strings.ContainsAny(pattern, "*?") {
			topics = append(topics, pattern)
			continue
		}
		for _, name := range all {
			if delay.MatchGlob(pattern, name) {
				topics = append(topics, name)
			}
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics), nil
}

// around returns small offset ranges to scan, which contain the given record positions. A position without an offset
// selects its whole topic.
func (s *Scanner) around(ctx context.Context, positions []delay.Position) ([]Extent, error) {
	var topics []string
	wanted := map[delay.Position][]int64{} // offsets by partition
	for _, p := range positions {
		topics = append(topics, p.Topic)
		partition := delay.Position{Topic: p.Topic, Partition: p.Partition}
		wanted[partition] = append(wanted[partition], p.Offset)
	}
	slices.Sort(topics)
	whole, err := s.lister.Extents(ctx, slices.Compact(topics), time.Time{})
	if err != nil {
		return nil, err
	}
	var extents []Extent
	for _, e := range whole {
		if wanted[delay.Position{Topic: e.Log.Topic, Partition: -1}] != nil {
			extents = append(extents, e)
			continue
		}
		extents = append(extents, e.around(wanted[delay.Position{Topic: e.Log.Topic, Partition: e.Log.Partition}])...)
	}
	return extents, nil
}

// around returns the parts of e that cover the given offsets.
func (e Extent) around(offsets []int64) []Extent {
	var parts []Extent
	slices.Sort(offsets)
	from, _ := slices.BinarySearch(offsets, e.From)
	below, _ := slices.BinarySearch(offsets, max(e.From, e.Below))
	for _, r := range logread.Ranges(offsets[from:below]) {
		parts = append(parts, Extent{Log: e.Log, From: r.From, Below: r.Below})
	}
	return parts
}

// checkPatterns fails if a wildcard pattern matches no topic. A missing topic with a plain name is reported by
// the scan itself.
func (s *Scanner) checkPatterns(ctx context.Context, patterns []string) error {
	for _, pattern := range patterns {
		topics, err := s.topics(ctx, []string{pattern})
		if err != nil {
			return err
		}
		if len(topics) == 0 {
			return uncoveredError(fmt.Sprintf("no topic matches %q: check the pattern", pattern))
		}
	}
	return nil
}

const (
	// scanParallel is how many partitions are read at once. Each buffers a few MiB.
	scanParallel = 32
	scanTick     = time.Second
	progressTick = 200 * time.Millisecond
)

type visitor func([]delay.Record) error

type scanRun struct {
	scanner *Scanner
	total   int64 // the number of offsets that the scan has to read

	records, passed atomic.Int64
	unsearched      atomic.Int64
	undecoded       atomic.Int64
	steps           atomic.Int64 // batches that made progress, in any partition

	content  atomic.Pointer[contentfilter.Matcher] // nil without a filter by content
	searched atomic.Int64                          // the records that it has rejected
}

// readAll reads the offset ranges with one goroutine for each partition, the largest partitions first.
func (s *Scanner) readAll(ctx context.Context, extents []Extent, visit func(*scanRun, Log) visitor) error {
	r := &scanRun{scanner: s}
	runs := map[Log][]Extent{}
	sizes := map[Log]int64{}
	for _, e := range extents {
		if size := e.Below - e.From; size > 0 {
			runs[e.Log] = append(runs[e.Log], e)
			sizes[e.Log] += size
			r.total += size
		}
	}
	order := slices.SortedFunc(maps.Keys(runs), func(a, b Log) int { return cmp.Compare(sizes[b], sizes[a]) })
	defer r.report()()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(s.parallel)
	for _, log := range order {
		g.Go(func() error {
			consume := visit(r, log)
			for _, e := range runs[log] {
				if err := r.read(ctx, e, consume); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// read passes the records of one offset range to consume. It fails if the partition stalls.
func (r *scanRun) read(ctx context.Context, e Extent, consume visitor) error {
	stream := r.scanner.open(e)
	defer stream.Close()
	tick := time.NewTicker(scanTick)
	defer tick.Stop()
	w := stallDetector{timeout: r.scanner.opts.Patience}
	var floor arrivalFloor
	for next := e.From; next < e.Below; {
		b, err := logread.Next(ctx, stream, tick.C)
		if errors.Is(err, logread.ErrTimeout) {
			if err := w.tick(r.steps.Load()); err != nil {
				return fmt.Errorf("read %s/%d at offset %d: %w", e.Log.Topic, e.Log.Partition, next, err)
			}
			continue
		}
		if err != nil {
			return err
		}
		floor.raise(b.Records, r.scanner.opts.Now())
		if records := logread.Below(b.Records, e.Below); len(records) > 0 {
			r.records.Add(int64(len(records)))
			err = consume(records)
		}
		b.GiveBack()
		if err == nil {
			err = w.observe(&b, next, e.Below)
		}
		if err != nil {
			return fmt.Errorf("read %s/%d: %w", e.Log.Topic, e.Log.Partition, err)
		}
		if b.Next > next {
			r.steps.Add(1)
			r.passed.Add(min(b.Next, e.Below) - next)
			next = b.Next
		}
	}
	return nil
}

var errTruncated = errors.New("the log was truncated during the scan: the topic was recreated, or the cluster lost records")

// stallDetector times out the read of a partition that makes no progress. Only the time spent waiting for a fetch
// counts, not the time spent processing records.
type stallDetector struct {
	timeout time.Duration
	err     error // the partition's current fetch error
	failing int   // timer ticks since the fetch error began
	steps   int64 // the value of scanRun.steps (batches read in all partitions) at the last tick
	quiet   int   // timer ticks without progress in any partition
}

// observe notes whether a fetch failed, for the partition's timeout. It returns an error only if retrying cannot
// help. The range [next, below) holds the offsets that remain to be read.
func (w *stallDetector) observe(b *kafkaio.Batch, next, below int64) error {
	switch {
	case errors.Is(b.Err, kafkaio.ErrGone):
		return b.Err
	case errors.Is(b.Err, acl.ErrDenied):
		return brokerError{b.Err}
	case b.Truncated:
		return errTruncated
	case b.Err != nil:
		w.err = brokerError{b.Err}
		return nil
	case b.Next <= next && b.LogEnd < below:
		w.err = errTruncated // Keep waiting: a new leader may not know its log end yet.
		return nil
	}
	w.err = nil
	w.failing = 0
	return nil
}

// tick is called periodically while a fetch is awaited. It returns an error once this partition has been failing
// for w.timeout, or no partition of the scan has made progress for that long.
func (w *stallDetector) tick(steps int64) error {
	w.quiet++
	if steps != w.steps {
		w.steps = steps
		w.quiet = 0
	}
	if w.err != nil {
		w.failing++
	}
	switch {
	case time.Duration(w.failing)*scanTick >= w.timeout:
		return w.err
	case time.Duration(w.quiet)*scanTick >= w.timeout:
		return cmp.Or(w.err, ErrBrokers)
	}
	return nil
}

func (r *scanRun) report() (stop func()) {
	notify := r.scanner.opts.Progress
	if notify == nil {
		return func() {}
	}
	quit := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(progressTick)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				notify(r.progress())
			case <-quit:
				notify(r.progress())
				return
			}
		}
	}()
	return func() {
		close(quit)
		<-done
	}
}

func (r *scanRun) progress() ScanStatus {
	p := ScanStatus{Records: r.records.Load(), Share: 1, Unsearched: r.unsearched.Load(), Undecoded: r.undecoded.Load()}
	if r.total > 0 {
		p.Share = float64(r.passed.Load()) / float64(r.total)
	}
	if p.Share >= 1 {
		p.Miss = r.content.Load().Miss(r.searched.Load(), "dead letter")
	}
	return p
}
