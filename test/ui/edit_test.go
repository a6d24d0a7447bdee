//go:build ui

package ui

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

func TestDeadLetterCanBeEditedAndReplayedInConsole(t *testing.T) {
	t.Parallel()
	const trace, text = "a3ce929d0e0e47364bf92f3577b34da6", "\nfirst\r\nsecond\rthird\n"
	extra := headers("type", "payment.v1", "traceparent", "00-"+trace+"-00f067aa0ba902b1-01")
	w := newWorld(t, sharedBroker(t))
	payment, note, order := w.deadLetter("payment", "Invalid", "negative total"), w.deadLetter("note", "Invalid", "wrong type"), w.order("order", time.Now().Add(time.Hour))
	payment.Value, note.Value = []byte(`{"total":-1290,"items":[{"sku":"A-1"}],"coupon":"SPRING"}`), []byte(text)
	for _, r := range []*kgo.Record{payment, note, order} {
		r.Headers = append(r.Headers, extra...)
	}
	w.produce(payment, note, order)
	w.start()
	w.awaitDeadLetters(2)

	b := w.logIn()
	seeTrace := func() {
		b.await("document.querySelector('a[target]')?.href === %s", "https://traces.example/trace/"+trace)
	}
	b.open("pending-record?at=" + w.orders + "-delay/0/0")
	seeTrace()
	b.open("dead-letters-record?at=" + w.orders + "-dlq/0/0")
	seeTrace()
	b.audit("dead-letters-record-trace")
	b.follow(link("^Edit and replay…$"))
	draft := value[string](b, "document.getElementById('value').value")
	b.fill(field("^Value$"), strings.NewReplacer("-1290", "1290", `"coupon": "SPRING"`, `"currency": "EUR"`).Replace(draft))
	b.audit("dead-letters-edit")
	b.follow(button("^Show the difference$"))
	b.see("Replay with 3 changes?", "value.total")
	b.audit("dead-letters-edit-difference")
	b.follow(button("^Replay the edited record$"))
	b.seeMatch(`Replay \S+ done`)
	b.see("1 record, edited by")
	b.audit("dead-letters-progress-edited")

	// The browser changes the line endings of the text, which must arrive as they were.
	b.open("dead-letters-edit?at=" + w.orders + "-dlq/0/1")
	b.fill(field("^type$"), "note.v2")
	b.follow(button("^Show the difference$"))
	b.follow(button("^Edit again$"))
	b.follow(button("^Show the difference$"))
	b.see("Replay with 1 change?")
	b.follow(button("^Replay the edited record$"))

	sent := testkafka.ReadAll(t, w.broker, w.orders, 2, timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	require.JSONEq(t, `{"total":1290,"items":[{"sku":"A-1"}],"currency":"EUR"}`, string(sent[0].Value))
	require.Equal(t, text, string(sent[1].Value))
	require.Contains(t, sent[1].Headers, headers("type", "note.v2")[0])
}
