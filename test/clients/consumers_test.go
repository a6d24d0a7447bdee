//go:build clients

package clients

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// consumers runs the Python and Node.js guides' consumers on the payments of docs/guides/retries.md, and checks each
// payment's outcome in each group.
func (w world) consumers(t *testing.T) {
	groups := []struct {
		name, success string
		process       *testproc.Process
	}{
		{"receipts", "receipt for ", testproc.Run(t, runnable["python"](t, t.TempDir(), pythonExample(t, "receipts.py").text))},
		{"billing", "charged ", testproc.Run(t, nodeConsumer(t))},
	}
	shell(t, t.TempDir(), "pay()")
	testkafka.Produce(t, w, burdened())
	dead := w.read(t, "payments-dlq").exactly(3*len(groups), patience)
	payments := w.read(t, "payments").exactly(6, patience)
	for _, g := range groups {
		require.NoError(t, g.process.Stop(syscall.SIGTERM, patience))
		t.Run(g.name+" gets its own back", func(t *testing.T) {
			output := g.process.Output()
			require.Equal(t, 3, strings.Count(output, g.success), output)
			for _, payment := range []string{"fine-1", "flaky-1", "flaky-2"} {
				require.Contains(t, output, g.success+payment+": 1250 cents\n")
			}
			w.checkBack(t, g.name)
			w.checkCommitted(t, g.name)
		})
		t.Run(g.name+" gives up with a reason", func(t *testing.T) { checkDead(t, g.name, payments, dead) })
	}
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
func (w world) checkBack(t *testing.T, group string) {
	t.Helper()
	times := map[string]int{}
	for _, r := range w.read(t, "payments-"+group+"-redelivery").exactly(7, patience) {
		times[string(r.Key)]++
		require.Equal(t, group, string(value(r.Record, "target-group")))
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
func (w world) checkCommitted(t *testing.T, group string) {
	t.Helper()
	for topic, want := range map[string]int64{"payments": 6, "payments-" + group + "-redelivery": 7} {
		var done int64
		for _, c := range testkafka.Committed(t, w, group, topic) {
			done += c.Offset
		}
		require.Equal(t, want, done, topic)
	}
}

// checkDead checks the reasons, headers and values of a group's dead letters.
func checkDead(t *testing.T, group string, payments, dead []arrival) {
	t.Helper()
	reasons := map[string]string{}
	for _, r := range dead {
		if string(value(r.Record, "target-group")) != group {
			continue
		}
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
				require.Equal(t, strconv.FormatInt(p.Timestamp.UnixMilli(), 10), string(value(r.Record, "original-timestamp")))
			}
		}
	}
	require.Equal(t, map[string]string{"down-1": "MAX_RETRY_EXCEEDED", "refused-1": "NON_RETRYABLE", "odd-1": "DESERIALIZE_FAILED"}, reasons)
}

// printedIn returns the only code block of a page that has the language and contains the text.
func printedIn(t *testing.T, page, language, with string) string {
	t.Helper()
	var found []string
	for _, b := range blocks(t, page) {
		if b.language == language && strings.Contains(b.text, with) {
			found = append(found, b.text)
		}
	}
	require.Len(t, found, 1, "blocks in %s with %q in %s", language, with, page)
	return found[0]
}

// shell runs a block of commands as printed, in a directory with bin/scheduler and a
// scheduler.yaml.
func shell(t *testing.T, dir, with string) (said string) {
	t.Helper()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	require.NoError(t, os.Symlink(testproc.Scheduler(t), filepath.Join(dir, "bin", "scheduler")))
	write(t, dir, "scheduler.yaml", smallestConfig(t))
	done := make(chan outcome, 1)
	launch(t, with, dir, runnable["sh"](t, dir, printedIn(t, consumers, "sh", with)), done)
	o := <-done
	require.NoError(t, o.err, "%s said:\n%s", with, o.output)
	return o.output
}

// devFlags returns the flags that docs/guides/retries.md passes to `scheduler dev`.
func devFlags(t *testing.T) []string {
	t.Helper()
	flags, found := strings.CutPrefix(strings.TrimSpace(printedIn(t, consumers, "sh", "scheduler dev")), "bin/scheduler dev ")
	require.True(t, found)
	return strings.Fields(flags)
}
