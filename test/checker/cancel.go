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

type duty int

const (
	deliver    duty = iota
	either          // may be delivered or not: cancelled or replaced at or after its due time
	withhold        // must not be delivered: cancelled or replaced before its due time
	consume         // the record is itself a cancel, and must not be forwarded
	asAnswered      // `pending cancel` may have cancelled it, and its answer decides
)

// duty returns whether the scheduler must, may or must not deliver the record. A record must not be delivered if its cancel was
// acknowledged before the due time. The two times are comparable, because the checker and the schedulers share one clock.
func (a sourceRecord) duty() duty {
	switch {
	case has(a.record, cancelHeader):
		return consume
	case a.endedBy == nil && a.mayBeCancelled():
		return asAnswered
	case a.endedBy == nil:
		return deliver
	case a.endedBy.acked < a.due:
		return withhold
	}
	return either
}

// link sets the field endedBy of each record with a delay-name: the next record in its partition that replaces or cancels it.
func link(want map[int]sourceRecord) {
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

// checkCancel checks that neither a cancel record nor a record that was cancelled in time was delivered.
func (v *Result) checkCancel(n int, w sourceRecord, copies []arrived) {
	switch w.duty() {
	case deliver, asAnswered:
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
