package pending

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview"
)

const (
	// historyOffsets and historyBytes limit how much of the log is read to explain an empty search result. Reading
	// that much takes a few seconds.
	historyOffsets = 1_000_000
	historyBytes   = 256 << 20
	// firstWindow is how many of a partition's newest offsets are read first. It is about one fetch.
	firstWindow = 4096
	maxSeen     = 10
)

// identity is a bit set of the filter fields that identify a record: name, key and delay-id. A higher value is
// more specific.
type identity uint8

const (
	nameMatches identity = 1 << iota
	keyMatches
	idMatches
)

func (f *Filter) identity() identity {
	return identity(one(f.Name != nil))*nameMatches | identity(one(f.Key != nil))*keyMatches | identity(one(f.ID != nil))*idMatches
}

func (i identity) names() (names []string) {
	for n, name := range []string{"name", "key", "delay-id"} {
		if i&(1<<n) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// missSearch finds the newest records with a filter's key, name or delay-id, even if they are no longer pending. It reads the
// partitions backwards from their ends, in growing offset ranges (windows), and stops after the first round with a match.
type missSearch struct {
	filter   *Filter
	viewer   recordview.Viewer
	parallel int
	offsets  int64 // the number of offsets in all partitions
	deleted  bool  // Kafka has deleted the offset in the filter's delay-id

	keyPartition map[string]int32 // for each topic, the partition that the filter's key hashes to

	mu          sync.Mutex // guards the fields below while partitions are read in parallel
	searched    int64      // the number of offsets in the ranges that were read completely
	offsetsLeft int64
	bytesLeft   int64
	best        identity // which of the filter's name, key and delay-id the records in found match
	found       []sighting
}

type sighting struct {
	p                 *Partition
	offset, timestamp int64
}

func newMissSearch(f *Filter, parallel int) *missSearch {
	return &missSearch{filter: f, parallel: parallel, keyPartition: map[string]int32{}, offsetsLeft: historyOffsets, bytesLeft: historyBytes}
}

// search reads the partitions that the filter selects. It reads the remaining partitions only if no match was found.
func (h *missSearch) search(ctx context.Context, log Log, partitions []*Partition) error {
	ctx, cancel := context.WithTimeoutCause(ctx, missTimeout, fmt.Errorf("no result within %v", missTimeout))
	defer cancel()
	counts := map[string]int32{}
	for _, p := range partitions {
		counts[p.topic]++
		h.offsets += max(p.end-p.bounds.Start, 0)
	}
	for topic, n := range counts {
		h.keyPartition[topic] = delay.KeyHash(h.filter.Key) % n
	}
	var selected, others []*Partition
	for _, p := range partitions {
		if err := h.lookUpID(ctx, log, p); err != nil {
			return err
		}
		if len(h.excludingPartition(p)) == 0 {
			selected = append(selected, p)
		} else {
			others = append(others, p)
		}
	}
	if err := h.readBack(ctx, log, selected); err != nil {
		return err
	}
	return h.readBack(ctx, log, others)
}

// lookUpID reads the record at the offset that the filter's delay-id names, however far back in the log that is.
func (h *missSearch) lookUpID(ctx context.Context, log Log, p *Partition) error {
	id := h.filter.ID
	if id == nil || id.First.Offset >= p.end {
		return nil
	}
	h.deleted = id.First.Offset < p.bounds.Start
	if h.deleted {
		return nil
	}
	return p.fetch(ctx, log, []int64{id.First.Offset}, func(rec *delay.Record) bool {
		h.take(ctx, p, rec)
		return false
	})
}

func (h *missSearch) readBack(ctx context.Context, log Log, partitions []*Partition) error {
	// Each round reads further back: the size offsets before p.end-depth, where depth is the number of offsets already read.
	var depth int64
	for size := int64(firstWindow); ; size *= 4 {
		partitions = slices.DeleteFunc(partitions, func(p *Partition) bool { return p.end-depth <= p.bounds.Start })
		if len(partitions) == 0 || h.best == h.filter.identity() || h.best&idMatches != 0 || h.bytesLeft <= 0 {
			return nil
		}
		size = min(size, h.offsetsLeft/int64(len(partitions)))
		if size == 0 {
			return nil
		}
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(h.parallel)
		for _, p := range partitions {
			from := max(p.end-depth-size, p.bounds.Start)
			end := p.end - depth
			h.offsetsLeft -= end - from
			g.Go(func() error { return h.readWindow(ctx, log, p, from, end) })
		}
		if err := g.Wait(); err != nil {
			return err
		}
		depth += size
	}
}

func (h *missSearch) readWindow(ctx context.Context, log Log, p *Partition, from, end int64) error {
	if !h.spend(0) {
		return nil
	}
	reached, err := p.read(ctx, log, from, end, func(records []delay.Record, _ int64) bool {
		size := 0
		for i := range records {
			rec := &records[i]
			size += len(rec.Key) + len(rec.Value)
			for _, header := range rec.Headers {
				size += len(header.Value)
			}
			h.take(ctx, p, rec)
		}
		return h.spend(size)
	})
	if err == nil && reached == end {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.searched += end - from
	}
	return err
}

// spend counts bytes that were read, and reports whether more may be read.
func (h *missSearch) spend(bytes int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.bytesLeft -= int64(bytes)
	return h.bytesLeft > 0
}

// take adds rec to h.found if it matches the filter's key, name and delay-id at least as well as the records found so far. A
// better match replaces those records. Only the newest maxSeen are kept.
func (h *missSearch) take(ctx context.Context, p *Partition, rec *delay.Record) {
	f := h.filter
	f.numbers.note(ctx, rec)
	matched := f.identity()
	decodedMatches, _ := h.viewer.MatchesKey(ctx, rec, f.Key) // The search itself has reported the keys that it cannot read.
	if !f.hasKey(rec.Key) && !decodedMatches {
		matched &^= keyMatches
	}
	if !f.hasID(rec) {
		matched &^= idMatches
	}
	if f.Name != nil && !f.hasName(p.effectOf(rec).Name) {
		matched &^= nameMatches
	}
	if matched == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if matched > h.best {
		h.best = matched
		h.found = nil
	}
	if matched == h.best {
		h.found = append(h.found, sighting{p, rec.Offset, rec.Timestamp})
		slices.SortFunc(h.found, func(a, b sighting) int {
			return cmp.Or(cmp.Compare(b.timestamp, a.timestamp), cmp.Compare(b.offset, a.offset))
		})
		h.found = h.found[:min(len(h.found), maxSeen)]
	}
}

// offsetsIn returns the ascending offsets of the records found in a partition.
func (h *missSearch) offsetsIn(p *Partition) (offsets []int64) {
	for _, s := range h.found {
		if s.p == p {
			offsets = append(offsets, s.offset)
		}
	}
	slices.Sort(offsets)
	return slices.Compact(offsets)
}

// excluding returns the names of the filter conditions that the record r does not meet, such as "target".
func (h *missSearch) excluding(p *Partition, r *Record) []string {
	f := h.filter
	names := append((f.identity() &^ h.best).names(), h.excludingPartition(p)...)
	if r.Due.IsZero() { // A cancel has neither a target nor a due time.
		return names
	}
	if !matchesAny(f.Targets, r.Target) {
		names = append(names, "target")
	}
	if due := (Filter{DueFrom: f.DueFrom, DueBefore: f.DueBefore}); !due.hasRequest(r.Due.UnixMilli(), r.Target) {
		names = append(names, "due time")
	}
	return names
}

func (h *missSearch) excludingPartition(p *Partition) (names []string) {
	f := h.filter
	if !matchesAny(f.Sources, p.topic) {
		names = append(names, "source")
	}
	if f.KeyPartitionOnly && f.ID == nil && p.number != h.keyPartition[p.topic] {
		names = append(names, "key partition")
	}
	return names
}
