package cases

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

func number(t *testing.T, s string) int64 {
	t.Helper()
	n, err := strconv.ParseInt(s, 10, 64)
	require.NoError(t, err)
	return n
}

func deleteBelow(topic string, offset int64) kadm.Offsets {
	o := kadm.Offsets{}
	o.AddOffset(topic, 0, offset, -1)
	return o
}

// copies counts records by their delay-id.
func copies(recs []*kgo.Record) map[string]int {
	n := map[string]int{}
	for _, r := range recs {
		n[header(r, "delay-id")]++
	}
	return n
}

// flood produces n records that are due over a span of ms.
func (w *testEnv) flood(n int, from, span int64) {
	w.t.Helper()
	var records []*kgo.Record
	for i := range n {
		records = append(records, w.later("a", from+int64(i)*span/int64(n)))
	}
	w.produce(records...)
}

func TestF21GracefulStopCausesNoDuplicates(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	p := w.start()
	w.flood(20_000, 2000, 4000)
	w.arrivedOf("a", waitTimeout, 10_000)
	p.stop()
	w.start()
	recs := w.exactly("a", 20_000, waitTimeout, 2*time.Second)
	require.Len(t, copies(recs), 20_000)
}

func TestF21CrashRepeatsNothing(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	group := "group:\n  id: " + w.name + "\n  instance_id: one"
	p := w.start(group)
	w.flood(20_000, 2000, 4000)
	committed := func() int64 { return testkafka.Committed(t, w.broker, w.name, w.topic("delay"))[0].Offset }
	require.Eventually(t, func() bool { return committed() > 0 }, waitTimeout, 10*time.Millisecond)
	p.kill()
	w.start(group)
	w.awaitCommitSum(20_000)
	require.Len(t, copies(w.complete("a", 20_000, waitTimeout)), 20_000, "lost")
}

func TestF21LostResponseMakesNoDuplicate(t *testing.T) {
	t.Parallel()
	testkafka.Need(t)
	c := testkafka.Start(t, testkafka.WithProxy())
	w := newTestEnv(t, c)
	w.create("delay", "a", "dlq")
	w.start()
	w.flood(5000, 1000, 4000)
	for range 5 {
		n := len(testkafka.ReadAll(t, w.broker, w.topic("a"), 1<<30, 500*time.Millisecond))
		c.Proxy(0).DropResponses()
		testkafka.ReadAll(t, internal{c}, w.topic("a"), n+100, time.Second)
		c.Proxy(0).Resume()
		c.Proxy(0).Drop()
	}
	recs := w.exactly("a", 5000, waitTimeout, 2*time.Second)
	require.Len(t, copies(recs), 5000)
}

func TestF23RebalancesLoseNothing(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("a", "dlq")
	w.createWith("delay", 6, testkafka.LogAppendTime())
	a := w.start()
	var records []*kgo.Record
	span := scaled(20*time.Second, 10*time.Minute).Milliseconds()
	for i := range 20_000 {
		r := w.later("a", int64(i)*span/20_000) // so that records fall due throughout the test
		r.Key = []byte(strconv.Itoa(i))
		records = append(records, r)
	}
	w.produce(records...)
	for began, round := time.Now(), 0; round < 3 || time.Since(began) < scaled(0, 10*time.Minute); round++ {
		b := w.start()
		a.stop()
		a = w.start()
		b.stop()
	}
	w.awaitCommitSum(20_000)
	recs := w.all("a")
	require.Len(t, copies(recs), 20_000)
	require.LessOrEqual(t, len(recs), 20_000+500, "more came again than was in flight at a move")
	for _, r := range recs {
		require.GreaterOrEqual(t, ms(r), number(t, header(r, "delay-due")))
	}
}

func TestF25LongDelayCausesNoDuplicates(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	group := "group:\n  id: " + w.name + "\n  instance_id: one"
	p := w.start(group)
	var records []*kgo.Record
	far := scaled(45*time.Second, time.Hour)
	began := time.Now()
	for i := range 10 {
		wait := int64(1000)
		if i == 3 {
			wait = far.Milliseconds()
		}
		records = append(records, w.later("a", wait))
	}
	w.produce(records...)
	w.arrived("a", 9, waitTimeout)
	w.flood(20_000, 0, 1000)
	sent := 20_009
	// Crash up to five times, as long as the long delay is not nearly due.
	for crashes := 0; crashes < 5 && (crashes == 0 || time.Since(began) < far-20*time.Second); crashes++ {
		w.arrived("a", sent, waitTimeout)
		w.awaitCommittedPending(1)
		p.kill()
		p = w.start(group)
	}
	recs := w.exactly("a", sent+1, scaled(waitTimeout, 61*time.Minute), 2*time.Second)
	require.Len(t, copies(recs), sent+1)
	for _, r := range recs {
		require.GreaterOrEqual(t, ms(r), number(t, header(r, "delay-due")))
	}
}
