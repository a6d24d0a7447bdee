//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
)

const editingPrecheck = `while read -r line; do echo '{"edit":{"value":"by precheck"}}'; done`

// stopEditedReplay stores two dead letters, and a replay that edits the first and stops before it has sent it. It returns the replay's id.
func (d *deployment) stopEditedReplay(v version, broker *testkafka.FakeCluster) string {
	t := d.t
	t.Helper()
	d.deadLetters("Invalid", 2)
	s := d.start(v, "dlq", "run")
	s.awaitIncidents(2)

	fault := broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: d.name, Err: kerr.TopicAuthorizationFailed, Count: -1})
	status, answer := s.request(http.MethodPost, api+"/replays", fmt.Sprintf(`{"filter":{"positions":["%s-dlq/0/0"]},"by":"anna","edit":{"value":"by operator"}}`, d.name))
	require.Equal(t, http.StatusOK, status, answer)
	id := decode[replay](t, answer).ID
	await(t, "the replay's state", "stopped", func() string { return decode[replay](t, s.get(api+"/replays/"+id)).State })
	s.stop()
	fault.Remove()
	return id
}

func TestReplayEditsSurviveUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.3.0"), func(t *testing.T, from, to version) {
		t.Run("sqlite", func(t *testing.T) { moveEdits(t, from, to, "") })
		t.Run("postgres", func(t *testing.T) { moveEdits(t, from, to, testpostgres.Need(t)) })
	})
}

func moveEdits(t *testing.T, from, to version, postgres string) {
	d := from.deployFake(t, 2, "allow_edits: true").withStore(postgres)
	var stopped, finished string
	d.stored(from, func() {
		stopped = d.stopEditedReplay(from, d.fake())
		answer := d.cli(from, "dlq", "replay", d.name+"-dlq/1/0", "--precheck", editingPrecheck, "--yes", "-o", "json")
		finished = decode[replay](t, answer).ID
	}, &stopped, &finished)
	d.requireDelivered(d.name, []string{"by precheck"})
	for _, id := range []string{stopped, finished} {
		d.requireSameAnswer(older(from, to), "dlq", "replays", "show", id)
	}

	d.cli(to, "dlq", "replay", "--resume", stopped, "--yes")
	d.requireDelivered(d.name, []string{"by precheck", "by operator"})
	resumed := testkafka.ReadAll(t, d.broker, d.name, 2, timeout)[1]
	require.Equal(t, stopped, header(resumed, "replay-edited"))
	for _, id := range []string{stopped, finished} {
		require.Contains(t, d.cli(to, "dlq", "replays", "show", id), "changed value line 1: Invalid-")
	}
}
