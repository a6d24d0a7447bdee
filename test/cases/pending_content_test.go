package cases

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/pending"
)

func TestPendingCommandsChangeOnlyRecordsWithTheContent(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", 3, testkafka.LogAppendTime())
	w.create("a", "dlq")
	var records []*kgo.Record
	var urgent []string
	for i := range 1000 {
		channel := []string{"sms", "mail", "mail", "push", "letter"}[i%5]
		tenant := []string{"acme", "acme-eu"}[i%2]
		r := w.record("delay", "a", text("delay-ms", "3600000"), text("tenant", tenant))
		r.Key = fmt.Append(nil, i)
		r.Value = fmt.Appendf(nil, `{"n": %d, "channel": %q, "customer": {"id": "c%d"}}`, i, channel, i%100)
		records = append(records, r)
		if channel == "sms" && tenant == "acme" && i%100 != 10 {
			urgent = append(urgent, string(r.Value))
		}
	}
	binary := w.record("delay", "a", text("delay-ms", "3600000"), text("tenant", "acme"))
	binary.Value = []byte("\xffsms")
	w.produce(append(records, binary)...)
	p := w.start()
	p.awaitPending(1001, waitTimeout)
	cli := w.expiryCLI()
	run := func(command string, wantCode int) string {
		out, code := cli(strings.Fields(command)...)
		lines := slices.DeleteFunc(strings.Split(out, "\n"), func(line string) bool { return line == "" || strings.HasPrefix(line, w.name) })
		t.Logf("scheduler %s\n%s", command, strings.Join(lines, "\n"))
		require.Equal(t, wantCode, code)
		return out
	}

	require.Contains(t, run("pending cancel --field customer.id=nobody --yes", 1), "no pending record matches")
	require.Contains(t, run("pending cancel --field customer.id= --yes", 2), "has an empty value")
	require.Contains(t, run("pending cancel --header tenant=acme --dry-run", 0), "501 would")
	out := run("pending cancel --field customer.id=c9 --field customer.id=c10 --yes", 1)
	require.Contains(t, out, "20 cancelled", "c90 to c99 stay")
	require.Contains(t, out, "leaves out 1 record")
	p.awaitPending(981, waitTimeout)

	require.Contains(t, run("pending reschedule --payload push --delay 48h --yes", 1), "200 rescheduled")
	require.Eventually(t, func() bool {
		var later, push pending.Stats
		out, _ := cli("pending", "stats", "--due-from", "1d", "-o", "json")
		answered := json.Unmarshal([]byte(out), &later) == nil && p.get("/v1/pending/stats?due_from=1d&fields=channel%3Dpush", &push) == http.StatusOK
		return answered && later.Pending == 200 && push.Pending == 200
	}, waitTimeout, 100*time.Millisecond)

	require.Regexp(t, `(?s)/\d+ +released .*90 released`, run("pending release --field channel=sms --header tenant=acme --yes", 1))
	p.awaitPending(981-len(urgent), waitTimeout)
	var arrived []string
	for _, r := range w.arrived("a", len(urgent), waitTimeout) {
		arrived = append(arrived, string(r.Value))
	}
	require.ElementsMatch(t, urgent, arrived)
}
