package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/scheduler/internal/admission"
	"delay-scheduler/scheduler/internal/pendingstore"
)

type quota struct{ left int }

func (q *quota) Admit(o admission.Offer, _ time.Duration) int {
	n := min(q.left, len(o.Records))
	q.left -= n
	return n
}
func (q *quota) Refund(es []bucket.Entry)   { q.left += len(es) }
func (q *quota) Arrived(time.Duration)      {}
func (q *quota) State() admission.State     { return admission.Paced }
func (q *quota) Prefetch(time.Duration) int { return q.left }

// returningPort accepts up to capacity records and returns them all on Drain.
type returningPort struct {
	Port

	capacity int
	taken    []bucket.Entry
}

func (p *returningPort) Held() int                 { return 0 }
func (p *returningPort) Apart(string) []delay.Part { return nil }

func (p *returningPort) Send(_ string, entries []bucket.Entry) int {
	n := min(len(entries), p.capacity-len(p.taken))
	p.taken = append(p.taken, entries[:n]...)
	return n
}

func (p *returningPort) Drain(f func(bucket.Entry, delay.Outcome)) {
	for _, e := range p.taken {
		f(e, delay.Returned)
	}
	p.taken = nil
}

func TestSenderObeysRateAndInFlightLimitsAndRefundsUnusedRate(t *testing.T) {
	for name, tt := range map[string]struct {
		quota, capacity int
		limits          sendLimits
		want            int
	}{
		"admission": {7, 500, sendLimits{inFlight: 500}, 7},
		"port":      {500, 5, sendLimits{inFlight: 500}, 5},
		"in flight": {500, 500, sendLimits{inFlight: 3}, 3},
		"lingering": {500, 500, sendLimits{inFlight: 500, oneChunk: true}, lingerChunk},
	} {
		t.Run(name, func(t *testing.T) {
			sc, q, port := newScope(), &quota{tt.quota}, &returningPort{capacity: tt.capacity}
			store := newStore(sc, func(l *pendingstore.Lane) { l.Admission = q })
			addAll(sc, store, recordsDueAt2s(300))
			store.Pop(2000)
			s := newSender(sc, port, newBarrier(sc, nil), newCommitter(sc, Options{}, nil), Parts{})

			s.send(store, tt.limits, instant{ms: 2000, boot: time.Second})
			require.Len(t, port.taken, tt.want)
			require.Equal(t, tt.quota-tt.want, q.left)
			require.Equal(t, map[string]int{"a": 300 - tt.want}, store.Stats().KeptBack)
			require.Equal(t, admission.Tick, store.Idle(time.Unix(2, 0), time.Second))
			s.collect(store)
			require.Equal(t, tt.quota, q.left)
		})
	}
}

func TestPortStopsWaitingWhenLastBlockedRecordIsCancelled(t *testing.T) {
	withBothModes(t, func(t *testing.T, w *harness) {
		w.out.refuse["a"] = true
		first := w.topic.add("a", 0)
		last := w.topic.add("a", 0)
		w.topic.add("a", time.Hour) // A record that is not due does not wait for the target.
		w.start()
		w.after(5 * time.Second)

		w.control(first)
		w.after(5 * time.Second)
		w.out.set(func() { require.Empty(t, w.out.stoppedWaiting) })

		w.control(last)
		w.after(5 * time.Second)
		w.out.set(func() { require.Equal(t, []string{"a"}, w.out.stoppedWaiting) })
	})
}
