//go:build clients

package clients

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// receipts is the group of the Python guide's consumer.
const receipts = "receipts"

// consumers runs the Python guide's consumer on the payments of docs/guides/consumers.md, and checks each payment's outcome.
func (w world) consumers(t *testing.T) {
	ended, dir := make(chan outcome, 1), t.TempDir()
	cmd := runnable["python"](t, dir, pythonExample(t, "receipts.py").text)
	launch(t, receipts, dir, cmd, ended)
	shell(t, t.TempDir(), "pay()")
	testkafka.Produce(t, w, burdened())
	dead := w.read(t, "payments-dlq").exactly(3, patience)
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	o := <-ended
	require.NoError(t, o.err, "%s said:\n%s", o.name, o.output)
	payments := w.read(t, "payments").exactly(6, patience)
	t.Run("the group gets its own back", func(t *testing.T) {
		require.Equal(t, 3, strings.Count(o.output, "receipt for "), o.output)
		for _, payment := range []string{"fine-1", "flaky-1", "flaky-2"} {
			require.Contains(t, o.output, "receipt for "+payment+": 1250 cents\n")
		}
		w.checkBack(t)
		w.checkCommitted(t)
	})
	t.Run("the group gives up with a reason", func(t *testing.T) { checkDead(t, payments, dead) })
	t.Run("the page shows the dead letters", func(t *testing.T) {
		list := shell(t, t.TempDir(), "payments-dlq -e")
		require.Equal(t, len(dead), strings.Count(list, "dlq-reason="), list)
	})
}

// burdened returns a payment with awkward headers: stale scheduling headers, another record's failure
// headers, and a repeated header.
func burdened() *kgo.Record {
	r := &kgo.Record{Topic: "payments", Key: []byte("flaky-2"), Value: []byte("1250")}
	for _, h := range [][2]string{
		{"trace", "1"}, {"target-topic", "orders"}, {"delay-ms", "3600000"}, {"trace", "2"}, {"original-topic", "orders"}, {"retry-attempt", "5"},
	} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	return r
}

// checkBack checks a group's redelivery topic: one retry of each flaky payment, and five of down-1.
func (w world) checkBack(t *testing.T) {
	t.Helper()
	times := map[string]int{}
	for _, r := range w.read(t, "payments-"+receipts+"-redelivery").exactly(7, patience) {
		times[string(r.Key)]++
		require.Equal(t, receipts, string(value(r.Record, "target-group")))
		require.Equal(t, "1250", string(r.Value))
		require.Equal(t, "payments", string(value(r.Record, "original-topic")))
		if string(r.Key) == "flaky-2" {
			require.Equal(t, burdened().Headers[0], r.Headers[0])
			require.Equal(t, burdened().Headers[3], r.Headers[1])
		}
	}
	require.Equal(t, map[string]int{"flaky-1": 1, "flaky-2": 1, "down-1": 5}, times)
}

// checkCommitted checks that the group has committed every record that it handled or republished.
func (w world) checkCommitted(t *testing.T) {
	t.Helper()
	for topic, want := range map[string]int64{"payments": 6, "payments-" + receipts + "-redelivery": 7} {
		var done int64
		for _, c := range testkafka.Committed(t, w, receipts, topic) {
			done += c.Offset
		}
		require.Equal(t, want, done, topic)
	}
}

// checkDead checks the reasons, headers and values of a group's dead letters.
func checkDead(t *testing.T, payments, dead []arrival) {
	t.Helper()
	reasons := map[string]string{}
	for _, r := range dead {
		require.Equal(t, receipts, string(value(r.Record, "target-group")))
		key := string(r.Key)
		reasons[key] = string(value(r.Record, "dlq-reason"))
		for _, name := range []string{
			"dlq-detail", "dlq-time", "last-error-class", "last-error-msg", "original-topic", "original-partition", "original-offset",
			"first-failure-time", "retry-count",
		} {
			require.NotEmpty(t, value(r.Record, name), "%s of %s", name, key)
		}
		names := map[string]bool{}
		for _, h := range r.Headers {
			require.False(t, names[h.Key], "%s is there twice", h.Key)
			names[h.Key] = true
		}
		for _, p := range payments {
			if string(p.Key) == key {
				require.Equal(t, p.Value, r.Value)
			}
		}
	}
	require.Equal(t, map[string]string{"down-1": "MAX_RETRY_EXCEEDED", "refused-1": "NON_RETRYABLE", "odd-1": "DESERIALIZE_FAILED"}, reasons)
}

// printed returns the only code block of docs/guides/consumers.md that has the language and contains the
// text.
func printed(t *testing.T, language, with string) string {
	t.Helper()
	var found []string
	for _, b := range blocks(t, consumers) {
		if b.language == language && strings.Contains(b.text, with) {
			found = append(found, b.text)
		}
	}
	require.Len(t, found, 1, "blocks in %s with %q in %s", language, with, consumers)
	return found[0]
}

// shell runs a block of commands as printed, in a directory with bin/scheduler and the README's
// scheduler.yaml.
func shell(t *testing.T, dir, with string) (said string) {
	t.Helper()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	require.NoError(t, os.Symlink(testproc.Scheduler(t), filepath.Join(dir, "bin", "scheduler")))
	write(t, dir, "scheduler.yaml", smallestConfig(t))
	done := make(chan outcome, 1)
	launch(t, with, dir, runnable["sh"](t, dir, printed(t, "sh", with)), done)
	o := <-done
	require.NoError(t, o.err, "%s said:\n%s", with, o.output)
	return o.output
}

// devFlags returns the flags that docs/guides/consumers.md passes to `scheduler dev`.
func devFlags(t *testing.T) []string {
	t.Helper()
	flags, found := strings.CutPrefix(strings.TrimSpace(printed(t, "sh", "scheduler dev")), "bin/scheduler dev ")
	require.True(t, found)
	return strings.Fields(flags)
}
