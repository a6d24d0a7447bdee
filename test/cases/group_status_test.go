package cases

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/verdict"
)

// A slow machine can make any member silent for a while, so every check waits for its state.
func TestAllMembersReportSameGroupHealth(t *testing.T) {
	t.Parallel()
	w := newDLQEnv(t)
	w.createWith("delay", 2, map[string]string{"message.timestamp.type": "LogAppendTime", "retention.ms": "-1"})
	w.create("orders", "dlq")
	member := func(name string) *process { // The session outlasts the test, so a killed member keeps its partition.
		return w.startUnready("forward: {give_up_after: 1h}", fmt.Sprintf("group: {id: %s, instance_id: %s, session_timeout: 20m}", w.name, name))
	}
	members := map[string]*process{"one": member("one"), "two": member("two")}
	dlq := w.read()
	watch := w.launch(w.scheduler("status", "--watch", "-o", "json"))
	var records []*kgo.Record
	add := func(target string, partition int32, n int, delay time.Duration) {
		for range n {
			r := w.later(target, delay.Milliseconds())
			r.Partition, records = partition, append(records, r)
		}
	}
	add("orders", 0, 3, time.Hour)
	add("orders", 1, 4, time.Hour)
	testkafka.ProduceTo(t, w.broker, records...)

	// everywhere waits until each process's API and the command give a document that satisfies is.
	everywhere := func(code int, is func(*verdict.Document) bool) (d verdict.Document) {
		t.Helper()
		asks := []func() bool{func() bool {
			out, exit := w.exit("status", "-o", "json")
			return exit == code && json.Unmarshal([]byte(out), &d) == nil
		}}
		for _, p := range []*process{members["one"], members["two"], dlq} {
			if p.Running() {
				asks = slices.Insert(asks, 0, func() bool { return p.get("/v1/group", &d) == http.StatusOK })
			}
		}
		for _, ask := range asks {
			require.Eventually(t, func() bool { d = verdict.Document{}; return ask() && is(&d) }, waitTimeout, 100*time.Millisecond, "%+v", &d)
		}
		return d
	}
	prints := func(pattern string, args ...string) {
		t.Helper()
		var out string
		require.Eventually(t, func() bool { out, _ = w.exit(args...); return regexp.MustCompile(pattern).MatchString(out) },
			waitTimeout, 100*time.Millisecond, "%s", lazy(func() any { return out }))
		t.Log("\n" + out)
	}
	everywhere(0, func(d *verdict.Document) bool {
		return d.Verdict == "ok" && d.Totals.Pending == 7 && len(d.Members) == 3 && d.Members[0].Assigned == 1 && d.Members[1].Assigned == 1
	})

	records = nil
	add("missing", 0, 300, 0)
	testkafka.ProduceTo(t, w.broker, records...)
	var stuck []string
	blocked := func(d *verdict.Document) bool {
		i := slices.IndexFunc(d.Problems, func(p verdict.ProblemDocument) bool { return p.Reason == "lane" })
		if i >= 0 {
			stuck = d.Problems[i].Members
		}
		return d.Verdict == "critical" && i >= 0 && len(stuck) == 1
	}
	everywhere(1, func(d *verdict.Document) bool { return blocked(d) && d.Complete && d.Totals.Pending == 307 })
	other := map[string]string{"one": "two", "two": "one"}[stuck[0]]
	prints(`^OK: This member's records are on time(?s:.*)pending +4 in 1 partition\n`, "status", "--member", other)
	prints(w.topic("missing")+` +failing \(no such topic\) +- +300 (?s:.*)fails on `+stuck[0], "targets", "list")
	members[other].requireBodyContains("/v1/targets", `"failure": "failing"`)

	members[other].kill()
	everywhere(1, func(d *verdict.Document) bool {
		return blocked(d) && !d.Complete && slices.Equal(d.Uncovered, []string{w.topic("delay") + "/1"})
	})
	prints(`^CRITICAL: (?s:.*)fix: Create the topic(?s:.*)1 member is silent\n  on `+other, "status")
	out, code := w.exit("status", "--member", other)
	require.Equal(t, 3, code, out)

	require.Eventually(t, func() bool {
		lines, err := os.ReadFile(watch.log)
		return err == nil && strings.Contains(string(lines), `"verdict":"critical","complete":false`)
	}, waitTimeout, 100*time.Millisecond)
}

// exit runs a scheduler command, and returns its standard output and its exit code.
func (w *testEnv) exit(args ...string) (string, int) {
	cmd := w.scheduler(args...)
	out, _ := cmd.Output() // The exit code tells of a failure.
	return string(out), cmd.ProcessState.ExitCode()
}
