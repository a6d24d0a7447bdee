//go:build ui

package ui

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
)

func (b *tab) back() {
	b.t.Helper()
	b.navigate(func() { value[bool](b, "(setTimeout(() => history.back()), true)") })
}

func (b *tab) valueOf(id string) string {
	b.t.Helper()
	return value[string](b, "document.getElementById(%s).value", id)
}

func TestConfirmedCancelReachesRecordsRescheduledInAnotherTab(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	var orders []*kgo.Record
	for i := range 12 {
		orders = append(orders, w.order("order-"+strconv.Itoa(i), time.Now().Add(time.Hour)))
	}
	w.produce(orders...)
	w.start()
	w.awaitPending(12)

	b, other := w.logIn(), w.logIn()
	b.open("pending-change?action=cancel&matching=1")
	b.see("Cancel 12 pending records?")
	other.open("pending-change?action=reschedule&matching=1&due=2h")
	other.follow(button("^Reschedule 12 records$"))
	other.see("12 records were rescheduled")
	b.follow(button("^Cancel 12 records$"))
	require.Contains(t, b.text(), "12 records were cancelled")
	w.awaitPending(0)
}

func TestChangedInputNeedsNewPreview(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	due := time.Now().Add(time.Hour)
	w.produce(w.order("order-1", due), w.order("order-2", due), w.order("order-3", due))
	w.start()

	b := w.logIn()
	b.open("pending-change?action=reschedule&matching=1&due=2h")
	for _, input := range [][2]string{{"^New due time$", "5h"}, {"^Limit$", "2"}} {
		b.see("Reschedule 3 pending records")
		b.fill(field(input[0]), input[1])
		require.Empty(t, b.names(button("^Reschedule")))
		b.see("Preview again")
		b.follow(button("^Preview$"))
	}
	b.follow(button("^Reschedule 2 records$"))
	b.see("2 records were rescheduled")
}

func TestEditOfDeadLetterSurvivesBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	letter := w.deadLetter("payment", "Invalid", "negative total")
	letter.Headers = append(letter.Headers, headers("type", "v1", "old", "x")...)
	w.produce(letter)
	w.start()
	w.awaitDeadLetters(1)

	b := w.logIn()
	b.open("dead-letters-edit?at=" + w.orders + "-dlq/0/0")
	b.fill(field("^Value$"), "first\nedit")
	b.fill(field("^type$"), "v2")
	b.click(field("^Remove old$"))
	b.follow(button("^Show the difference$"))
	b.back()
	require.Equal(t, "first\nedit", b.valueOf("value"))

	// This form is the answer to a post, which a browser does not load again.
	b.follow(button("^Show the difference$"))
	b.follow(button("^Edit again$"))
	b.fill(field("^Value$"), "second")
	b.follow(button("^Show the difference$"))
	b.back()
	require.Equal(t, "second", b.valueOf("value"))

	// The login ends while the form is open.
	b.errors.expect(`status of 403 .*/dead-letters-edit`)
	value[bool](b, `(r => (r.open("POST", "logout", false), r.send(new URLSearchParams(new FormData(document.querySelector("[action=logout]")))), true))(new XMLHttpRequest())`)
	b.follow(button("^Show the difference$"))
	b.fill(field("^Token$"), token)
	b.follow(button("^Log in$"))
	require.Equal(t, "second", b.valueOf("value"))

	b.follow(button("^Show the difference$"))
	b.follow(button("^Replay the edited record$"))
	sent := testkafka.ReadAll(t, w.broker, w.orders, 1, timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted()))[0]
	require.Equal(t, "second", string(sent.Value))
	require.Contains(t, sent.Headers, headers("type", "v2")[0])
	require.NotContains(t, sent.Headers, headers("old", "x")[0])

	b.back()
	b.see("Edit and replay")
}

func TestReplayOnlyThoseKeepsWhatWasTyped(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	for _, key := range []string{"code-1", "code-2", "code-3"} {
		letter := w.deadLetter(key, "Timeout", "no answer")
		letter.Headers = append(letter.Headers, headers("dlq-expires-at", "1000000000000")...)
		w.produce(letter)
	}
	w.start()
	w.awaitDeadLetters(3)

	b := w.logIn()
	b.open("dead-letters-records")
	b.fill(field("^Field$"), "customer.address.country=DE")
	require.True(t, value[bool](b, "(f => f.scrollWidth <= f.clientWidth)(document.getElementById('field'))"), "the input shows its whole text")

	b.open("dead-letters-replay")
	b.fill(field("^At most$"), "2")
	b.fill(field("^Note"), "OPS-1")
	b.follow(link("^Replay only those$"))
	b.follow(button("^Replay 2 of 3 dead letters$"))
	b.see("2 of 2 dead letters", "OPS-1")
	b.back()
	b.see("Replay 1 dead letter?")
}

func TestEditOfScheduleSurvivesBackAndUndoesNoChange(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.broker.CreateTopic(w.orders+"-schedule", 1, spec.TopicSettings())
	w.more = "schedules: {topics: [" + w.orders + "-schedule]}"
	store := func(value string) {
		w.produce(&kgo.Record{Topic: w.orders + "-schedule", Key: []byte("tick"), Value: []byte(value), Headers: headers("target-topic", w.orders, "schedule-every", "24h")})
	}
	store("old")
	w.start()

	b := w.logIn()
	b.errors.expect("status of 409 .*/schedule-set")
	b.open("schedule-set?name=tick")
	b.fill(field("^Every$"), "48h")
	b.follow(button("^Preview$"))
	store("theirs")
	b.back()
	require.Equal(t, "48h", b.valueOf("every"))

	b.follow(button("^Preview$"))
	b.see("changed the schedule since you opened this form")
	b.audit("schedule-outdated")
	b.click(field("^Overwrite their change$"))
	b.follow(button("^Preview$"))
	b.follow(button("^Save$"))
	b.see("tick is saved", "48h")
}

func TestReplayButtonFollowsTypedLimit(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.produce(w.deadLetter("a", "Invalid", "bad"), w.deadLetter("b", "Invalid", "bad"), w.deadLetter("c", "Invalid", "bad"))
	w.start()
	w.awaitDeadLetters(3)

	b := w.logIn()
	b.open("dead-letters-replay")
	for limit, want := range map[string]string{"2": "Replay 2 of 3 dead letters", "3": "Replay 3 dead letters", "x": "Replay 3 dead letters"} {
		b.fill(field("^At most$"), limit)
		require.Equal(t, []string{want}, b.names(button("^Replay")))
	}
}

func TestCreatedTargetRecoversAfterItsRecordsWereCancelled(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	target := w.orders + "-late"
	w.more = "targets: {allow: ['*']}"
	w.produce(&kgo.Record{Topic: w.orders + "-delay", Headers: headers("target-topic", target, "delay-ms", "0")})
	w.start()

	b := w.logIn()
	b.open("targets")
	const failing = "document.querySelector('.target-state .bad')"
	b.await(failing + " !== null")
	b.open("pending-change?action=cancel&matching=1")
	b.follow(button("^Cancel 1 record$"))
	w.awaitPending(0)
	w.broker.CreateTopic(target, 1, nil)

	b.open("targets")
	b.await(failing + " === null")
	b.open("")
	b.await("document.querySelector('.headline.ok') !== null")
}
