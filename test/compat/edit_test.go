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
)

func TestOldReleaseRefusesReplayOfEditedRecord(t *testing.T) {
	eachRelease(t, "0.2.0", func(t *testing.T, release version) {
		broker := testkafka.Fake(t)
		old := deployOn(t, broker, 2, "mask: []")
		d := old.with("mask: []", "allow_edits: true")
		d.deadLetters("Invalid", 2)
		s := d.start(current, "dlq", "run")
		s.awaitIncidents(2)

		fault := broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: d.name, Err: kerr.TopicAuthorizationFailed, Count: -1})
		status, answer := s.request(http.MethodPost, api+"/replays", fmt.Sprintf(`{"filter":{"positions":["%s-dlq/0/0"]},"by":"anna","edit":{"value":"by operator"}}`, d.name))
		require.Equal(t, http.StatusOK, status, answer)
		id := decode[replay](t, answer).ID
		await(t, "the replay's state", "stopped", func() string { return decode[replay](t, s.get(api+"/replays/"+id)).State })
		s.stop()
		fault.Remove()

		s = old.start(release, "dlq", "run")
		status, answer = s.request(http.MethodPost, api+"/replays/"+id, `{"action":"resume"}`)
		require.Equal(t, http.StatusBadRequest, status, answer)
		s.stop()
		_, err := output("", release.binary, "dlq", "replay", "--resume", id, "--yes", "-c", old.config)
		require.ErrorContains(t, err, "stderr: this replay sends an edited record")

		const precheck = `while read -r line; do echo '{"edit":{"value":"by precheck"}}'; done`
		answer, err = output("", release.binary, "dlq", "replay", d.name+"-dlq/1/0", "--precheck", precheck, "--yes", "-o", "json", "-c", old.config)
		require.ErrorContains(t, err, "the precheck printed")

		for _, id := range []string{id, decode[replay](t, answer).ID} {
			d.cli(current, "dlq", "replay", "--resume", id, "--yes")
			require.Contains(t, d.cli(current, "dlq", "replays", "show", id), "changed value line 1: Invalid-")
		}
		d.requireDelivered(d.name, []string{"by operator", "by precheck"})
	})
}
