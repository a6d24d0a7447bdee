package forward

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
)

// sendLate sends n records that are already overdue; the parameter late says by how much.
func sendLate(o *owner, from, n int64, late time.Duration) {
	es := entries(from, n, 5)
	for i := range es {
		es[i].Due = time.Now().Add(-late).UnixMilli()
	}
	o.send("orders", es...)
	synctest.Wait()
}

func TestSendRateAndLatenessFiguresCoverAboutTheLastMinute(t *testing.T) {
	inBubble(t, Options{}, []string{"orders", "a-dlq"}, func(w *world) {
		require.Equal(t, figures.Period{End: time.Now().UTC()}, w.f.Activity().Recent)
		o := w.owner("a-delay", 0)
		pass(15 * time.Second)
		sendLate(o, 0, 150, 3*time.Millisecond)
		sendLate(o, 150, 148, 200*time.Millisecond)
		sendLate(o, 298, 2, 2*time.Hour)
		o.send(malformed, refusedEntry(300))
		pass(46 * time.Second)

		a := w.f.Activity()
		want := figures.Period{
			End: time.Now().UTC(), Length: 61 * time.Second, Forwarded: 300, DeadLettered: 1,
			P50: figures.Lateness{Bound: 5 * time.Millisecond}, P99: figures.Lateness{Bound: 200 * time.Millisecond},
			Max:    figures.Lateness{Bound: time.Hour, Above: true},
			Within: [...]int64{0, 0, 150, 150, 150, 150, 150, 298, 298, 298, 298, 298, 298, 298, 298, 298, 298, 298},
		}
		require.Equal(t, want, a.Recent)
		require.Equal(t, want, a.Total)
		require.InDelta(t, 300.0/61, a.Recent.ForwardedPerSecond(), 0.001)
		require.InDelta(t, 1.0/61, a.Recent.DeadLetteredPerSecond(), 0.001)

		pass(20 * time.Second)
		a = w.f.Activity()
		require.InDelta(t, 61, a.Recent.Length.Seconds(), 1)
		require.Equal(t, figures.Period{End: time.Now().UTC(), Length: a.Recent.Length}, a.Recent)
		pass(time.Hour)
		a = w.f.Activity()
		require.InDelta(t, 65, a.Recent.Length.Seconds(), 5)
		require.Equal(t, want.Within, a.Total.Within)
	})
}

func TestLaneStatusKeepsLastErrorAfterTargetRecovers(t *testing.T) {
	inBubble(t, Options{}, []string{"orders", "a-dlq"}, func(w *world) {
		o := w.owner("a-delay", 0)
		sendLate(o, 0, 1, 0)
		require.Nil(t, w.lane("orders").LastErrorAt)

		w.cluster.set("orders", func(t *topic) { t.down = true })
		sendLate(o, 1, 1, 0)
		pass(time.Minute)
		recovered := time.Now()
		w.cluster.set("orders", func(t *topic) { t.down = false })
		pass(time.Minute)
		l := w.lane("orders")
		require.Equal(t, []string{"open", "", "no leader"}, []string{l.State, l.Error, l.LastError})
		require.WithinRange(t, *l.LastErrorAt, recovered.Add(-10*time.Second), recovered)

		w.cluster.set("orders", func(t *topic) { t.refuse = func(delay.Outgoing) *kafkaio.Error { return errInvalid } })
		sendLate(o, 2, 1, 0)
		l = w.lane("orders")
		require.Equal(t, []string{"open", "", "invalid record"}, []string{l.State, l.Error, l.LastError})
		require.WithinDuration(t, time.Now(), *l.LastErrorAt, 0)
	})
}
