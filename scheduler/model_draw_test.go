package scheduler

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testscale"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// drawThresholds is for models of correctness. Tests of cost and isolation need production's thresholds, and so do the seeds
// that are kept for a fault that they found. It also draws sources[].overdue_order.
func (w *harness) drawThresholds(seed uint64) {
	w.scale = pendingstore.Scale(testscale.Draw(w.t, seed))
	w.source.DueOrder = drawsDueOrder(seed)
	w.t.Logf("due order %t", w.source.DueOrder)
}

// drawsDueOrder is independent of what the models draw by a seed's other remainders.
func drawsDueOrder(seed uint64) bool { return seed%5 < 3 }

// drawSearch makes named records wait for a search after an interruption. Some searches outlast the wait.
func (w *harness) drawSearch(seed uint64) {
	w.searchTakes = [7]time.Duration{300 * time.Millisecond, 3 * time.Second, 0, 8 * time.Second, time.Minute, 2 * time.Second}[seed%7]
	w.t.Logf("a search takes %v", w.searchTakes)
}

// answerSearches answers a scheduler's requests for a search, until it stops. It finds nothing.
func answerSearches(s *Scheduler, requests <-chan struct{}, takes time.Duration) {
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-requests:
		}
		surveys := slices.Collect(s.SurveyNames)
		if !wait.Sleep(s.ctx, takes) {
			return
		}
		for _, survey := range surveys {
			if survey.Ready {
				survey.Searched(offset.CancelSearch{Through: survey.At})
			}
		}
	}
}

// drawSettings also draws max_lateness, for models that call latenessFault. Most seeds get none, because it rules out log order.
func (w *harness) drawSettings(seed uint64) {
	w.drawThresholds(seed)
	choices := [11]time.Duration{0: 10 * time.Second, 2: 200 * time.Millisecond, 5: 2 * time.Second, 8: time.Minute}
	w.rules.MaxLateness = choices[seed%uint64(len(choices))]
	w.t.Logf("max_lateness %v", w.rules.MaxLateness)
}

// lastSendTime is when a record may last go to its target, in epoch ms.
func (w *harness) lastSendTime(due, expires int64) int64 {
	if w.rules.MaxLateness == 0 {
		return expires
	}
	return min(due+w.rules.MaxLateness.Milliseconds(), expires)
}

// latenessFault describes a record that was delivered although it was late, or expired although it was not. Otherwise it returns "".
func (w *harness) latenessFault(s sent, due, expires int64) string {
	deadline := w.lastSendTime(due, expires)
	late := max(s.at.UnixMilli(), due) > deadline
	why := s.message.Refusal()
	expired := why != nil && why.Reason == delay.ReasonExpired
	switch {
	case late && s.target != "dlq":
		return fmt.Sprint("its deadline was ", deadline)
	case expired && !late:
		return fmt.Sprint("it expired before its deadline ", deadline)
	}
	return ""
}

// hasBytesOf reports whether a delivery or dead letter has all that the producer wrote.
func (s sent) hasBytesOf(produced *delay.Record) bool {
	same := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	sameHeader := func(a, b delay.Header) bool { return same(a.Key, b.Key) && same(a.Value, b.Value) }
	got := s.message.Record()
	want := produced.Headers
	switch {
	case delay.IsRescheduled(&got): // It ends with deliver-at, delay-rescheduled and delay-carry.
		got.Headers = got.Headers[:len(got.Headers)-3]
		want = slices.DeleteFunc(slices.Clone(want), func(h delay.Header) bool { return string(h.Key) == delay.HeaderDelayMS })
	case s.offset != produced.Offset: // It ends with delay-carry.
		got.Headers = got.Headers[:max(len(got.Headers)-1, 0)]
	}
	sameBody := same(got.Key, produced.Key) && same(got.Value, produced.Value)
	return sameBody && got.Timestamp == produced.Timestamp && slices.EqualFunc(got.Headers, want, sameHeader)
}

// requireIntact compares all that was sent with the log, from which nothing may have been deleted.
func (w *harness) requireIntact() {
	w.t.Helper()
	log := map[int64]*delay.Record{}
	w.topic.change(func() {
		for i, r := range w.topic.records {
			log[r.Offset] = &w.topic.records[i]
		}
	})
	for _, s := range w.out.all() {
		if produced := log[s.offset]; produced == nil || !s.hasBytesOf(produced) {
			w.t.Fatalf("offset %d went to %s as %q, which is not what was produced", s.offset, s.target, s.message)
		}
	}
}
