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

func TestReplayByContentResumesAfterUpgradeAndRollback(t *testing.T) {
	resume := func(t *testing.T, from, to version, postgres string) {
		d := from.deployFake(t, 1, "").withStore(postgres)
		var sms []string
		var id string
		d.stored(from, func() {
			sms = d.reminders()
			s := d.start(from, "dlq", "run")
			s.awaitIncidents(10)
			fault := d.fake().Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: d.name, Err: kerr.TopicAuthorizationFailed, Count: -1})
			status, answer := s.request(http.MethodPost, api+"/replays", `{"filter":{"fields":["channel=sms"],"headers":["tenant=acme"],"payload":"channel"},"by":"anna"}`)
			require.Equal(t, http.StatusOK, status, answer)
			id = decode[replay](t, answer).ID
			await(t, "the replay's state", "stopped", func() string { return decode[replay](t, s.get(api+"/replays/"+id)).State })
			s.stop()
			fault.Remove()
		}, &sms, &id)

		done := decode[replay](t, d.cli(to, "dlq", "replay", "--resume", id, "--yes", "-o", "json"))
		require.Equal(t, replay{ID: id, State: "done", Selected: 5, Sent: 5}, done)
		d.requireDelivered(d.name, sms)
	}
	eachMove(t, since("1.0.0"), func(t *testing.T, from, to version) {
		t.Run("sqlite", func(t *testing.T) { resume(t, from, to, "") })
		t.Run("postgres", func(t *testing.T) { resume(t, from, to, testpostgres.Need(t)) })
	})
}
