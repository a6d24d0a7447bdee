package pending

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"delay-scheduler/delay"
)

// Extent holds the offset ranges that the preview (Plan) of a cancel, release or reschedule has read. It lets another process
// apply that change without touching the records that were written after the preview.
type Extent struct {
	Matched int64
	ranges  []offsetRange // at most one for each partition
	last    *rank         // with Change.Limit, the sort key of the last selected record; nil: no limit
}

type offsetRange struct {
	from  delay.Position
	below int64
}

// Extent returns what the preview p covered: its number of matching records, and the offset range that it read from each
// partition with a match.
func (p *Plan) Extent() *Extent {
	x := &Extent{Matched: p.Matched, last: p.last}
	for i := range p.finders {
		fd := &p.finders[i]
		x.ranges = append(x.ranges, offsetRange{fd.p.position(fd.from), fd.p.end})
	}
	slices.SortFunc(x.ranges, compareRanges)
	return x
}

func compareRanges(a, b offsetRange) int {
	return cmp.Or(cmp.Compare(a.from.Topic, b.from.Topic), cmp.Compare(a.from.Partition, b.from.Partition))
}

// String encodes the extent as text, such as "12,orders-delay/0/5:100". With a limit, a semicolon and
// the cursor of the last record follow.
func (x *Extent) String() string {
	parts := []string{strconv.FormatInt(x.Matched, 10)}
	for _, r := range x.ranges {
		parts = append(parts, fmt.Sprintf("%s:%d", r.from, r.below))
	}
	if x.last != nil {
		return strings.Join(parts, ",") + ";" + x.last.cursor()
	}
	return strings.Join(parts, ",")
}

// ParseExtent parses the output of Extent.String.
func ParseExtent(text string) (*Extent, error) {
	ranges, last, _ := strings.Cut(text, ";")
	parts := strings.Split(ranges, ",")
	x := &Extent{}
	x.Matched, _ = strconv.ParseInt(parts[0], 10, 64) // Parse errors are caught below, by comparing x.String() with text.
	x.last, _ = parseCursor(last)
	valid := x.Matched >= 0
	for i, part := range parts[1:] {
		var r offsetRange
		from, below, _ := strings.Cut(part, ":")
		r.from, _ = delay.ParsePosition(from)
		r.below, _ = strconv.ParseInt(below, 10, 64)
		valid = valid && !r.from.IsZero() && r.from.Offset >= 0 && (i == 0 || compareRanges(x.ranges[i-1], r) < 0)
		x.ranges = append(x.ranges, r)
	}
	if !valid || x.String() != text {
		return nil, invalidf("the confirmed records %.80q are not valid: preview the change again", text)
	}
	return x, nil
}

func (x *Extent) rangeOf(p *Partition) (offsetRange, bool) {
	i, found := slices.BinarySearchFunc(x.ranges, offsetRange{from: p.position(0)}, compareRanges)
	if !found {
		return offsetRange{}, false
	}
	return x.ranges[i], true
}

// narrow limits the scans to records in the Extent's offset ranges. They still read to the end of the log, to see later cancels.
func (x *Extent) narrow(finders []*finder, c *Change) (kept []*finder) {
	// A record that was rescheduled since the preview is known to have been in it only if its due time played no part. It is then
	// still cancelled, but another operator's new time is not overwritten.
	followsReschedule := c.Action == Cancel && x.last == nil && c.Filter.DueFrom.IsZero() && c.Filter.DueBefore.IsZero()
	for _, fd := range finders {
		r, found := x.rangeOf(fd.p)
		if !found {
			continue
		}
		if fd.offsets == nil {
			fd.ranks.last = x.last
			fd.from = max(fd.from, r.from.Offset)
			fd.wants = func(e entry, _ string) bool {
				if followsReschedule || e.is(carriedSince) {
					return e.first < r.below
				}
				return e.place() < r.below
			}
		} else {
			fd.offsets = slices.DeleteFunc(fd.offsets, func(at int64) bool { return at >= r.below })
			if len(fd.offsets) == 0 {
				continue
			}
		}
		kept = append(kept, fd)
	}
	return kept
}

// countRescheduled counts the pending records that the narrowed scans leave out, because they were rescheduled after the preview.
// Their due times at the preview are not known, so it applies the rest of the filter.
func (s *Service) countRescheduled(ctx context.Context, log Log, x *Extent, narrowed []*finder) (int64, error) {
	var finders []*finder
	for _, selected := range narrowed {
		r, _ := x.rangeOf(selected.p)
		filter := *selected.filter
		filter.DueFrom = time.Time{}
		filter.DueBefore = time.Time{}
		fd := &finder{viewer: selected.viewer, p: selected.p, filter: &filter, from: max(r.below, selected.from)}
		fd.content.next = math.MaxInt64 // The limit on candidates is for the records to change.
		fd.wants = func(e entry, target string) bool {
			isSelected := selected.wants(e, target) && selected.filter.hasRequest(e.due, target) && selected.ranks.has(fd.p, e)
			return !isSelected && e.is(rescheduled) && e.first < r.below
		}
		finders = append(finders, fd)
	}
	var n atomic.Int64
	err := runAll(ctx, log, finders, s.capacity, s.parallel, nil, func(ctx context.Context, fd *finder) error {
		return fd.run(ctx, func(w *matchSet) error {
			n.Add(int64(w.live))
			return nil
		})
	})
	return n.Load(), err
}
