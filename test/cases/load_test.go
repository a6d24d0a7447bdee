package cases

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// The memory settings, in MiB, of tests with more records than fit in memory.
const (
	smallBudget   = 32
	smallInFlight = 8
)

// memory returns the configuration section with memory.budget and memory.max_in_flight in MiB.
func memory(budget, inFlight int) string {
	return fmt.Sprintf("memory:\n  budget: %dMiB\n  max_in_flight: %dMiB", budget, inFlight)
}

// documentedMemory returns the container size that docs/operate/memory.md recommends, in bytes.
func documentedMemory(budget, inFlight, partitions int) int64 {
	return (int64(budget)*6/5 + int64(inFlight) + 80 + 2*int64(partitions)) << 20 / 10 * 11
}

// far counts the records of a source that are pending without their payload.
func (p *process) far(suffix string) (n int) {
	p.w.t.Helper()
	for partition := range p.w.ends(suffix) {
		n += int(p.metric(fmt.Sprintf("delay_scheduler_far_records{partition=\"%d\",topic=%q}", partition, p.w.topic(suffix))))
	}
	return n
}

// static returns the configuration of a static group member, whose restart causes no rebalance.
func (w *testEnv) static(instance string) string {
	return fmt.Sprintf("group:\n  id: %s\n  session_timeout: 6s\n  instance_id: %s", w.name, instance)
}

// sized returns a record value of the given size that begins with its number.
func sized(number, size int) []byte {
	v := make([]byte, 0, size)
	v = append(strconv.AppendInt(v, int64(number), 10), ' ')
	for len(v) < size {
		v = append(v, byte(len(v)*7+number))
	}
	return v
}

// numbered returns the number in a value made by sized, and checks that the value is unchanged.
func numbered(t *testing.T, r *kgo.Record) int {
	t.Helper()
	end := slices.Index(r.Value, ' ')
	require.Positive(t, end, "a record without a number")
	n, err := strconv.Atoi(string(r.Value[:end]))
	require.NoError(t, err)
	require.Equal(t, sized(n, len(r.Value)), r.Value, "the value of record %d has changed", n)
	return n
}

// stream produces n records to the partitions that they name. It buffers only a few thousand, so n may exceed the
// test's memory.
func (w *testEnv) stream(n int, record func(i int) *kgo.Record) {
	w.t.Helper()
	client := testkafka.Client(w.t, w.broker, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(20_000))
	defer client.Close()
	var failed atomic.Pointer[error]
	for i := range n {
		client.Produce(w.t.Context(), record(i), func(_ *kgo.Record, err error) {
			if err != nil {
				failed.Store(&err)
			}
		})
	}
	require.NoError(w.t, client.Flush(w.t.Context()))
	if err := failed.Load(); err != nil {
		require.NoError(w.t, *err)
	}
}

// steady produces one record per interval. stop ends it and returns their number.
func (w *testEnv) steady(every time.Duration, record func(i int) *kgo.Record) (stop func() int) {
	ctx, cancel := context.WithCancel(w.t.Context())
	client := testkafka.Client(w.t, w.broker, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	sent := make(chan int, 1)
	go func() {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for n := 0; ; n++ {
			select {
			case <-tick.C:
				client.Produce(context.WithoutCancel(ctx), record(n), nil)
			case <-ctx.Done():
				_ = client.Flush(context.WithoutCancel(ctx)) // If a record is lost, the caller's count of arrivals fails.
				sent <- n
				return
			}
		}
	}()
	w.t.Cleanup(cancel)
	return func() int {
		cancel()
		return <-sent
	}
}

// ends returns a topic's end offsets by partition.
func (w *testEnv) ends(suffix string) map[int32]int64 {
	w.t.Helper()
	listed, err := testkafka.Admin(w.t, w.broker).ListEndOffsets(w.t.Context(), w.topic(suffix))
	require.NoError(w.t, err)
	ends := make(map[int32]int64)
	for _, o := range listed.Offsets()[w.topic(suffix)] {
		ends[o.Partition] = o.At
	}
	return ends
}

// awaitRead waits until the process has read a source up to where it ends now.
func (p *process) awaitRead(suffix string, within time.Duration) {
	p.w.t.Helper()
	ends := p.w.ends(suffix)
	var at map[int32]int64
	require.Eventually(p.w.t, func() bool {
		at = make(map[int32]int64)
		for _, part := range p.status().Partitions {
			if part.Topic == p.w.topic(suffix) {
				at[part.Partition] = part.Position
			}
		}
		for partition, end := range ends {
			if at[partition] < end {
				return false
			}
		}
		return true
	}, within, 50*time.Millisecond, "reading stands still: %v of %v", lazy(func() any { return at }), ends)
}

// lazy is a message argument that is computed only when the message is formatted.
type lazy func() any

// String implements fmt.Stringer.
func (l lazy) String() string { return fmt.Sprint(l()) }

// peak returns the process's peak resident memory in bytes, or 0 if the system does not report it.
func (p *process) peak() int64 {
	p.w.t.Helper()
	_, peak, err := testproc.Memory(p.cmd.Process.Pid)
	if err != nil {
		return 0
	}
	require.Positive(p.w.t, peak, "the process has ended")
	return peak
}

// staysWithin checks that the process's peak memory is within the documented container size.
func (p *process) staysWithin(budget, inFlight, partitions int) {
	p.w.t.Helper()
	peak := p.peak()
	p.w.t.Logf("%d MiB resident at the most, %d are stated", peak>>20, documentedMemory(budget, inFlight, partitions)>>20)
	require.LessOrEqual(p.w.t, peak, documentedMemory(budget, inFlight, partitions), "resident memory")
}

// span is a time range in epoch ms, such as an outage.
type span struct{ from, to int64 }

// lateness is the sorted lateness of records, in ms.
type lateness []int64

// late returns the lateness of the records that were due outside the spans, and checks that none was early.
func late(t *testing.T, recs []*kgo.Record, without ...span) (l lateness) {
	t.Helper()
	for _, r := range recs {
		due := number(t, header(r, "delay-due"))
		require.GreaterOrEqual(t, ms(r), due, "early")
		if !slices.ContainsFunc(without, func(s span) bool { return due >= s.from && due <= s.to }) {
			l = append(l, ms(r)-due)
		}
	}
	slices.Sort(l)
	return l
}

// at returns a percentile, or -1 if there are no records.
func (l lateness) at(percent int) int64 {
	if len(l) == 0 {
		return -1
	}
	return l[(len(l)-1)*percent/100]
}

// String implements fmt.Stringer.
func (l lateness) String() string {
	return fmt.Sprintf("%d records late by %d ms at the median, p99 %d, at most %d", len(l), l.at(50), l.at(99), l.at(100))
}

// millis formats a time as epoch ms, for a header.
func millis(at time.Time) string { return strconv.FormatInt(at.UnixMilli(), 10) }

// many returns full with the build tag long, and few otherwise.
func many(few, full int) int {
	if long {
		return full
	}
	return few
}

// all returns the records that are in a topic now.
func (w *testEnv) all(suffix string) []*kgo.Record {
	w.t.Helper()
	total := 0
	for _, end := range w.ends(suffix) {
		total += int(end)
	}
	return w.arrivedOf(suffix, waitTimeout, total)
}

// complete waits until a topic has n records, and checks that it has no more. Call it when nothing is pending: unlike
// exactly, it does not wait for further records.
func (w *testEnv) complete(suffix string, n int, within time.Duration) []*kgo.Record {
	w.t.Helper()
	w.arrivedOf(suffix, within, n)
	recs := w.all(suffix)
	require.Len(w.t, recs, n, "records in %s", suffix)
	return recs
}

// arrivedOf reads at least atLeast records of a topic.
func (w *testEnv) arrivedOf(suffix string, within time.Duration, atLeast int) []*kgo.Record {
	w.t.Helper()
	recs := testkafka.ReadAll(w.t, w.broker, w.topic(suffix), atLeast, within)
	require.GreaterOrEqual(w.t, len(recs), atLeast, "records in %s after %v", suffix, within)
	return recs
}
