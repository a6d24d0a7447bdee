//go:build clients

package clients

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// delay is the delay of every example, and late the lateness allowed on a busy machine, both in ms.
const (
	delay = 30_000
	late  = 30_000
)

func TestClientExamplesRunOnApacheKafka(t *testing.T) { onApacheKafka(t).all(t) }

func TestClientExamplesRunOnEmbeddedBroker(t *testing.T) { onDev(t).all(t) }

// all runs the producer and consumer examples in parallel, because they mostly wait.
func (w world) all(t *testing.T) {
	for name, side := range map[string]func(*testing.T){"producers": w.examples, "consumers": w.consumers} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			side(t)
		})
	}
}

// wanted lists the keys and values that each example must deliver, by its "source" header. The README's
// example has no such header. "-" stands for null.
var wanted = map[string][][2]string{
	"":       {{"order-1", "hello"}},
	"kcat":   same[:4], // kcat cannot write binary numbers
	"python": same[:2],
	"go":     same,
	"node":   same,
}

var same = [][2]string{{"order-1", "close"}, {"order-2", "close"}, {"-", "no key"}, {"order-4", "-"}, {"order-5", "close"}}

// examples runs the producer examples in parallel, because each waits for half a minute.
func (w world) examples(t *testing.T) {
	target, dead := w.read(t, "orders"), w.read(t, "orders-dlq")
	done := make(chan outcome)
	running := 0
	for _, s := range programs(t) {
		dir := t.TempDir()
		launch(t, s.language+" of "+s.file, dir, runnable[s.language](t, dir, s.text), done)
		running++
	}
	for name, program := range w.javaPrograms(t) {
		launch(t, name, program.Dir, program, done)
		running++
	}
	said := make(map[string]string)
	for range running {
		o := <-done
		require.NoError(t, o.err, "%s said:\n%s", o.name, o.output)
		t.Logf("%s said:\n%s", o.name, o.output)
		said[o.name] = o.output
	}
	t.Run("records arrive as they were sent", func(t *testing.T) { w.checkExamples(t, target) })
	t.Run("named records are cancelled", func(t *testing.T) { w.checkCancels(t, target) })
	t.Run("the schedule is written", w.checkSchedule)
	t.Run("nothing is refused", func(t *testing.T) { require.Empty(t, dead.all()) })
	t.Run("keys land where a Java producer puts them", w.checkKeys)
	t.Run("the broker has no gaps", func(t *testing.T) { checkGaps(t, said["Gaps.java"]) })
}

func (w world) checkExamples(t *testing.T, target *reader) {
	asked := w.asked(t)
	missing := make(map[string]int)
	n := 0
	for source, records := range wanted {
		for _, r := range records {
			missing[source+": "+r[0]+", "+r[1]]++
			n++
		}
	}
	require.Len(t, asked, n, "records in orders-delay")
	for _, r := range target.exactly(n, patience) {
		source, headers := "", r.Headers
		if headers[0].Key == "source" {
			source, headers = string(headers[0].Value), headers[1:]
		}
		name := source + ": " + text(r.Key) + ", " + text(r.Value)
		require.Equal(t, 1, missing[name], "not asked for, or there before: %s", name)
		delete(missing, name)
		require.Len(t, headers, 2, name)
		require.Equal(t, []string{"delay-id", "delay-due"}, []string{headers[0].Key, headers[1].Key}, name)
		was := asked[string(headers[0].Value)]
		require.NotNil(t, was, "%s has the delay-id %s", name, headers[0].Value)
		require.Equal(t, text(was.Key)+text(was.Value), text(r.Key)+text(r.Value), name)
		w.checkTime(t, name, r, was, string(headers[1].Value))
	}
	require.Empty(t, missing)
}

// cancelled are the keys of the records that the examples name and cancel, one for each language.
var cancelled = []string{"order-6", "order-7", "order-9", "order-10"}

// checkCancels waits until the commits cover the whole delay topic. A named record is due in 30
// minutes, so its partition's commit can pass it only if it was cancelled.
func (w world) checkCancels(t *testing.T, target *reader) {
	names, cancels := map[string]string{}, map[string]string{}
	source := w.source(t)
	for _, r := range source {
		if name := value(r.Record, "delay-name"); name != nil {
			require.Equal(t, "1800000", string(value(r.Record, "delay-ms")))
			names[string(r.Key)] = string(name)
		}
		if name := value(r.Record, "delay-cancel"); name != nil {
			cancels[string(r.Key)] = string(name)
		}
	}
	require.ElementsMatch(t, cancelled, slices.Collect(maps.Keys(names)))
	require.Equal(t, names, cancels)
	w.awaitNothingPending(t, source)
	for _, r := range target.all() {
		require.NotContains(t, cancelled, string(r.Key))
	}
}

// awaitNothingPending waits until the scheduler's commits cover these records, which are all of orders-delay.
func (w world) awaitNothingPending(t *testing.T, source []arrival) {
	t.Helper()
	ends := map[int32]int64{}
	for _, r := range source {
		ends[r.Partition] = r.Offset + 1
	}
	for partition, end := range ends {
		require.Eventually(t, func() bool {
			return testkafka.Committed(t, w, w.group, "orders-delay")[partition].Offset == end
		}, patience, 100*time.Millisecond, "a record of partition %d is still pending", partition)
	}
}

// checkTime compares the due time with what was asked for, and the arrival with the due time.
func (w world) checkTime(t *testing.T, name string, r arrival, was *kgo.Record, due string) {
	want := was.Timestamp.UnixMilli() + delay
	if at := value(was, "deliver-at"); at != nil {
		var err error
		want, err = strconv.ParseInt(string(at), 10, 64)
		require.NoError(t, err)
	}
	require.Equal(t, strconv.FormatInt(want, 10), due, name)
	arrived := r.seen
	if w.real {
		arrived = r.Timestamp.UnixMilli() // the broker's append time
		require.EqualValues(t, 1, r.Attrs.TimestampType(), "orders has not LogAppendTime")
	}
	require.GreaterOrEqual(t, arrived, want, "early: %s", name)
	require.Less(t, arrived, want+late, "late: %s", name)
}

// source reads the examples' delay topic.
func (w world) source(t *testing.T) []arrival {
	n := 2*len(cancelled) + 1 // The Python example also replaces its record.
	for _, records := range wanted {
		n += len(records)
	}
	return w.read(t, "orders-delay").exactly(n, patience)
}

// asked returns the source records that must be delivered, keyed by their expected delay-id.
func (w world) asked(t *testing.T) map[string]*kgo.Record {
	asked := make(map[string]*kgo.Record)
	for _, r := range w.source(t) {
		if slices.Contains(cancelled, string(r.Key)) {
			continue
		}
		asked[fmt.Sprintf("%s/%d/%d/%d", r.Topic, r.Partition, r.Offset, r.Timestamp.UnixMilli())] = r.Record
	}
	return asked
}

// text returns b as a string, or "-" if it is null.
func text(b []byte) string {
	if b == nil {
		return "-"
	}
	return string(b)
}

func value(r *kgo.Record, header string) []byte {
	for _, h := range r.Headers {
		if h.Key == header {
			return h.Value
		}
	}
	return nil
}
