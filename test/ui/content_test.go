//go:build ui

package ui

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testpostgres"
)

func TestUrgentPartOfAnErrorGroupIsReplayedAndTheRestDiscarded(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { replayUrgentPart(t, "") })
	t.Run("postgres", func(t *testing.T) { replayUrgentPart(t, testpostgres.Need(t)) })
}

func replayUrgentPart(t *testing.T, store string) {
	const reminders = 5000
	w := newWorld(t, sharedBroker(t))
	w.store = store
	records := make([]*kgo.Record, reminders)
	var urgent []string
	for n := range records {
		key, channel := fmt.Sprint("reminder-", n), []string{"sms", "mail", "push", "sms-fallback", "mail"}[n%5]
		records[n] = w.deadLetter(key, "TemplateMissing", "no template")
		records[n].Value = fmt.Appendf(nil, `{"channel":%q}`, channel)
		if channel == "sms" {
			urgent = append(urgent, key)
		}
	}
	w.produce(records...)
	w.start()
	w.await("all dead letters", func() bool {
		var answer struct{ Count int }
		return w.call("/v1/dead-letters/count", "", &answer) == nil && answer.Count == reminders
	})

	b := w.logIn()
	b.follow(link("^Dead letters$"))
	b.follow(link("^TemplateMissing$"))
	b.fill(field("^Field$"), "channel=sms")
	b.follow(button("^Search$"))
	b.see("1,000 records")
	b.audit("dead-letters-group-by-field")
	b.tabTo(field("^Records to act on$"))
	b.press("A") // "All 1,000 that match"
	b.follow(button("^Replay…$"))
	b.see("Replay 1,000 dead letters?", "field channel=sms")
	b.follow(button("^Replay 1,000 dead letters$"))
	b.seeMatch(`Replay \S+ done`)

	b.follow(link("^Dead letters$"))
	b.follow(link("^TemplateMissing$"))
	b.follow(link("^Discard"))
	b.follow(button("^Discard 4,000 dead letters$"))
	b.see("Discarded 4,000 dead letters.")
	b.open("history?q=reminder-5")
	b.see("then replayed")
	b.open("history?q=reminder-8")
	b.see("then discarded")

	w.produce(w.order("sentinel", time.Now()))
	require.Equal(t, append(urgent, "sentinel"), w.delivered("sentinel"))
}
