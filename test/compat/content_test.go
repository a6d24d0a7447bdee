//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
)

// reminders writes ten dead letters, and returns the values of the five that are SMS.
func (d *deployment) reminders() (sms []string) {
	var records []*kgo.Record
	for n := range 10 {
		value := fmt.Sprintf(`{"channel":%q,"n":%d}`, []string{"sms", "mail"}[n%2], n)
		records = append(records, d.record("-dlq", 0, value, "original-topic", d.name, "tenant", "acme"))
		if n%2 == 0 {
			sms = append(sms, value)
		}
	}
	d.produce(records...)
	return sms
}

func TestOldServerRefusesDeadLetterFiltersByContent(t *testing.T) {
	eachRelease(t, only("0.9.0"), func(t *testing.T, release version) {
		d := deployOn(t, testkafka.Fake(t), 1, "")
		d.reminders()
		s := d.start(release, "dlq", "run")
		s.awaitIncidents(10)
		for flag, want := range map[string]string{"--field=channel=sms": "fields", "--header=tenant=acme": "headers", "--payload=sms": "payload"} {
			for _, command := range [][]string{{"list"}, {"discard", "--yes"}, {"replay", "--yes"}} {
				args := append([]string{"dlq", command[0], d.name + "-dlq", flag, "--server", "http://" + s.addr, "-c", d.config}, command[1:]...)
				_, err := output("", current.binary, args...)
				require.ErrorContains(t, err, want, args)
				require.ErrorContains(t, err, "exit status 2", args)
			}
		}
		status, answer := s.request(http.MethodPost, api+"/replays", `{"filter":{"fields":["channel=sms"]},"by":"anna"}`)
		require.Equal(t, http.StatusBadRequest, status, answer)
		require.JSONEq(t, `{"count":10}`, s.get(api+"/count?states=open"))

		s.logIn(token)
		for _, query := range []string{"field=channel%3Dsms", "header=a%3Db", "payload=sms", "selection=field%3Dchannel%253Dsms"} {
			status, page := s.request(http.MethodGet, "/ui/dead-letters-change?action=discard&"+query, "")
			require.Equal(t, http.StatusBadRequest, status, query)
			require.Contains(t, page, "unknown parameter")
		}
	})
}

func TestOldReleaseResumesOnlyTheMatchesOfAFilterByContent(t *testing.T) {
	resume := func(t *testing.T, release version, postgres string) {
		broker := testkafka.Fake(t)
		d := deployOn(t, broker, 1, fmt.Sprintf("store: %q", postgres))
		sms := d.reminders()
		s := d.start(current, "dlq", "run")
		s.awaitIncidents(10)
		fault := broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: d.name, Err: kerr.TopicAuthorizationFailed, Count: -1})
		status, answer := s.request(http.MethodPost, api+"/replays", `{"filter":{"fields":["channel=sms"],"headers":["tenant=acme"],"payload":"channel"},"by":"anna"}`)
		require.Equal(t, http.StatusOK, status, answer)
		id := decode[replay](t, answer).ID
		await(t, "the replay's state", "stopped", func() string { return decode[replay](t, s.get(api+"/replays/"+id)).State })
		s.stop()
		fault.Remove()

		done := decode[replay](t, d.cli(release, "dlq", "replay", "--resume", id, "--yes", "-o", "json"))
		require.Equal(t, replay{ID: id, State: "done", Selected: 5, Sent: 5}, done)
		d.requireDelivered(d.name, sms)
	}
	eachRelease(t, only("0.9.0"), func(t *testing.T, release version) {
		t.Run("sqlite", func(t *testing.T) { resume(t, release, "") })
		t.Run("postgres", func(t *testing.T) { resume(t, release, testpostgres.Need(t)) })
	})
}
