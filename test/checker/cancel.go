package main

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	nameHeader   = "delay-name"
	cancelHeader = "delay-cancel"
)

// duty is what the promise demands for a record of the source.
type duty int

const (
	deliver  duty = iota
	either        // cancelled or replaced at or after its due time
	withhold      // cancelled or replaced before its due time
	consume       // it is a cancel
)

// duty compares by the checker's clock, which is also the schedulers'.
func (a asked) duty() duty {
	switch {
	case has(a.record, cancelHeader):
		return consume
	case a.endedBy == nil:
		return deliver
	case a.endedBy.acked < a.due:
		return withhold
	}
	return either
}

// link gives each named record the next record of its partition that names or cancels its name.
func link(want map[int]asked) {
	type name struct {
		partition int32
		text      string
	}
	latest := map[name]int{}
	for _, n := range slices.SortedFunc(maps.Keys(want), func(a, b int) int { return cmp.Compare(want[a].offset, want[b].offset) }) {
		w := want[n]
		key := name{w.partition, cmp.Or(value(w.record, nameHeader), value(w.record, cancelHeader))}
		if m, ok := latest[key]; ok {
			victim := want[m]
			victim.endedBy = &w
			want[m] = victim
			delete(latest, key)
		}
		if has(w.record, nameHeader) {
			latest[key] = n
		}
	}
}

// ended judges whether a record that is a cancel, or has one, may have arrived as it did.
func (v *Verdict) ended(n int, w asked, copies []arrived) {
	switch w.duty() {
	case deliver:
	case consume:
		if len(copies) > 0 {
			v.fault(&v.Leaked, "cancel %d (%d/%d) was forwarded", n, w.partition, w.offset)
		}
	case either:
		v.CancelledLate++
		if len(copies) > 0 {
			v.TooLate++
		}
	case withhold:
		v.Cancelled++
		if w.due-w.endedBy.acked <= closeCall.Milliseconds() {
			v.CloseCalls++
		}
		if len(copies) > 0 {
			v.fault(&v.Revived, "record %d (%d/%d, due %d) arrived at %d, but offset %d had cancelled it at %d",
				n, w.partition, w.offset, w.due, copies[0].at, w.endedBy.offset, w.endedBy.acked)
		}
	}
}

func has(r *kgo.Record, key string) bool {
	return slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == key })
}
