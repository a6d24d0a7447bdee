package cases

import (
	"encoding/json"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/service/deadletter"
)

// A bad deploy has dead-lettered 5,000 reminders. The 1,000 SMS are urgent, and the others are no longer needed.
func TestUrgentPartOfAnIncidentIsReplayedOnceAndTheRestDiscarded(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { replayUrgentPart(t, "") })
	t.Run("postgres", func(t *testing.T) { replayUrgentPart(t, testpostgres.Need(t)) })
}

func replayUrgentPart(t *testing.T, postgres string) {
	const reminders, sms = 5000, 1000
	d := newDLQEnv(t, fmt.Sprintf("store: %q", postgres), "enabled: true")
	if postgres != "" {
		d.file = postgres
	}
	d.create("delay")
	d.createWith("a", 3, nil)
	d.createWith("a-dlq", 3, nil)
	records := make([]*kgo.Record, reminders)
	var urgent []string
	for n := range records {
		key, channel := fmt.Sprint("reminder-", n), []string{"sms", "mail", "push", "sms-fallback", "mail"}[n%5]
		if channel == "sms" {
			urgent = append(urgent, key)
		}
		records[n] = &kgo.Record{
			Topic: d.topic("a-dlq"), Key: []byte(key), Value: fmt.Appendf(nil, `{"channel":%q,"text":"sms","customer":{"id":"c%d"}}`, channel, n),
			Headers: []kgo.RecordHeader{
				text("original-topic", d.topic("a")), text("original-partition", "0"), text("original-offset", strconv.Itoa(n)),
				text("dlq-reason", "NON_RETRYABLE"), text("last-error-class", "TemplateMissing"),
			},
		}
	}
	testkafka.Produce(t, d.broker, records...)
	s := d.withConfig(d.start(d.config), d.config)
	d.await(reminders)
	var groups []deadletter.Group
	require.NoError(t, json.Unmarshal([]byte(s.ok("dlq", "groups", "-o", "json")), &groups))
	group := string(groups[0].ID[:8])
	run := func(want string, args ...string) {
		t.Helper()
		out := s.ok(args...)
		t.Logf("scheduler %v\n%s", args, out)
		require.Contains(t, out, want)
	}

	_, warning, _ := s.run("dlq", "replay", group, "--field", "channel=sms", "--scan", "--dry-run")
	require.Contains(t, warning, "the incident store will not learn")
	run("To replay: 1000 dead letters", "dlq", "replay", group, "--field", "channel=sms", "--dry-run")
	run("1000", "dlq", "replay", group, "--field", "channel=sms", "--yes")
	run("nothing to replay", "dlq", "replay", group, "--field", "channel=sms", "--yes")
	run("discarded 1 dead letter of", "dlq", "discard", "--field", "customer.id=c9", "--note", "erasure request 17", "--yes")
	run("discarded 3999 dead letters", "dlq", "discard", group, "--yes")
	run("nothing to replay", "dlq", "replay", group, "--yes")

	var arrived []string
	for _, r := range testkafka.ReadOn(t, d.broker, d.topic("a"), sms, waitTimeout, time.Second, kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
		arrived = append(arrived, string(r.Key))
	}
	require.ElementsMatch(t, urgent, arrived)
	replayed, err := d.store.List(t.Context(), deadletter.Filter{States: []deadletter.State{deadletter.Replayed}}, deadletter.Order{Most: reminders})
	require.NoError(t, err)
	var recorded []string
	for _, i := range replayed.Incidents {
		recorded = append(recorded, string(i.Key))
	}
	require.ElementsMatch(t, urgent, recorded)
	run("then replayed", "history", "reminder-5")
	run("then discarded", "history", "reminder-8")
	run("erasure request 17", "history", "reminder-9")
}
