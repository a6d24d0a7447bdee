//go:build compat

package compat

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testpostgres"
	"delay-scheduler/internal/testproc"
)

type replay struct {
	ID, State            string
	Selected, Sent, Left int
}

func (d *deployment) deadLetters(class string, n int) []string {
	d.t.Helper()
	var records []*kgo.Record
	for i := range n {
		records = append(records, d.record("-dlq", i%2, fmt.Sprint(class, "-", i),
			"original-topic", d.name, "original-partition", "0", "original-offset", strconv.Itoa(i),
			"dlq-reason", "NON_RETRYABLE", "last-error-class", class, "last-error", fmt.Sprintf("Zahlung %d: Gebühr 'offen'", i)))
	}
	return d.produce(records...)
}

func TestStoreAndKilledReplayAreReadWhole(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { t.Parallel(); upgradeStore(t, "") })
	t.Run("postgres", func(t *testing.T) { t.Parallel(); upgradeStore(t, "store: "+strconv.Quote(testpostgres.Need(t))) })
}

func upgradeStore(t *testing.T, store string) {
	const replayed, total = 200, 230
	d := deploy(t, 2, store)
	topic := d.name + "-dlq"
	want := d.deadLetters("Timeout", replayed)
	d.deadLetters("Declined", 20)
	d.deadLetters("Invalid", 10)
	s := d.start(release, "dlq", "run")
	s.awaitIncidents(total)

	groups := map[string]string{}
	for _, g := range decode[[]struct{ ID, Class string }](t, s.get(api+"/groups")) {
		groups[g.Class] = g.ID
	}
	d.cli(release, "dlq", "resolve", topic, "--key", "Declined-1", "--yes", "--note", "paid by invoice")
	d.cli(release, "dlq", "discard", topic, "--key", "Invalid-1", "--yes", "--note", "test order")
	d.cli(release, "dlq", "ack", groups["Declined"], "--by", "on-call", "--note", "looking")
	d.cli(release, "dlq", "silence", groups["Invalid"], "--for", "4h")

	// The precheck stalls after half the records, so the replay cannot finish before the kill.
	// It is stored with the replay, and the resuming process has no STALL_AFTER.
	const precheck = `n=0; while read -r line; do n=$((n+1)); [ $n -gt ${STALL_AFTER:-$n} ] || echo '{"ok":true}'; done`
	cmd := exec.Command(release.binary, "dlq", "replay", groups["Timeout"], "--yes", "--rate", "50", "--precheck", precheck, "-c", d.config)
	cmd.Env = append(cmd.Environ(), fmt.Sprint("STALL_AFTER=", replayed/2))
	p := testproc.Run(t, cmd)
	var half replay
	await(t, "the replay has sent some records", true, func() bool {
		for _, r := range decode[[]replay](t, s.get(api+"/replays")) {
			half = r
		}
		return half.Sent > 0
	})
	p.Kill()
	s.stop()

	answers := func(v version) (facts []string) {
		for _, command := range []string{"list --max 0", "list --max 0 --since 1h", "groups", "stats", "replays", "replays show " + half.ID, "show " + topic + "/1/100"} {
			answer := d.cli(v, slices.Concat([]string{"dlq"}, strings.Fields(command), []string{"-o", "json"})...)
			facts = append(facts, contents(command, decode[any](t, answer))...)
		}
		return facts
	}
	was := answers(release)
	require.Contains(t, was, `replays[0].state = "running"`)
	require.NotContains(t, was, "replays[0].left = 0")
	requireKept(t, was, answers(current))

	// Reading continues at the stored position, into the stored groups.
	d.deadLetters("Declined", 5)
	s = d.start(current, "dlq", "run")
	s.awaitIncidents(total + 5)
	require.Len(t, decode[[]any](t, s.get(api+"/groups")), len(groups))

	var answer string
	await(t, "the killed replay's 30 s lease ends", false, func() bool {
		var err error
		answer, err = output("", current.binary, "dlq", "replay", "--resume", half.ID, "--yes", "-o", "json", "-c", d.config)
		if err != nil {
			require.ErrorContains(t, err, "is running")
		}
		return err != nil
	})
	require.Equal(t, replay{ID: half.ID, State: "done", Selected: replayed, Sent: replayed}, decode[replay](t, answer))
	d.requireDelivered(d.name, want)
}
