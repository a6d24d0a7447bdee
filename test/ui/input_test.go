//go:build ui

package ui

import (
	"bytes"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// markup is text that would break out of an element or an attribute.
func markup(label string) string {
	return label + `"><img src=x data-injected onerror=alert()><script data-injected>alert()</script>`
}

// staysText waits for the labels made by markup, and checks that they were escaped.
func (b *tab) staysText(labels ...string) {
	b.t.Helper()
	for _, label := range labels {
		b.see(label + `"><img src=x`) // Tables shorten long values.
	}
	require.Zero(b.t, value[int](b, "document.querySelectorAll('[data-injected]').length"))
}

func TestPendingPagesEscapeHTML(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	order := w.order(markup("key"), time.Now().Add(time.Hour))
	order.Value = []byte(markup("payload"))
	order.Headers = append(order.Headers, headers(markup("header"), markup("value"))...)
	w.produce(order)
	w.start()
	w.awaitPending(1)

	b := newTab(t, w.console())
	b.logIn(markup("operator"))
	b.follow(link("^Pending$"))
	b.staysText("key", "close-key")
	b.audit("markup-pending")
	b.findOrder(markup("key"))
	b.staysText("key", "close-key", "payload", "header", "value")
	b.audit("markup-pending-record")

	b.follow(link("^Targets$"))
	b.follow(link("^Pause " + w.orders + "$"))
	b.fill(field("^Reason$"), markup("reason"))
	b.follow(button("^Pause target$"))
	b.staysText("operator", "reason")
	b.audit("markup-targets")
	b.follow(link("^Overview$"))
	b.staysText("reason")
	b.audit("markup-overview")

	b.follow(link("^Pending$"))
	b.fill(field("^Key$"), markup("key"))
	b.follow(button("^Search$"))
	b.follow(link(`^Cancel all matches \(\d+\)$`))
	b.staysText("key", "close-key")
	b.follow(button("^Cancel 1 record$"))
	b.see("1 record was cancelled")
}

func TestDeadLetterPagesEscapeHTML(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	letter := w.deadLetter(markup("key"), markup("class"), markup("message"))
	letter.Value = []byte(markup("payload"))
	letter.Headers = append(letter.Headers[:len(letter.Headers)-1], headers("error-stack", markup("stack"), markup("header"), markup("value"))...)
	w.produce(letter)
	w.start()
	w.awaitDeadLetters(1)

	b := w.logIn()
	b.follow(link("^Dead letters$"))
	b.staysText("class")
	b.audit("markup-dead-letters")
	b.follow(link("^class"))
	b.follow(link("^Acknowledge…$"))
	b.fill(field("^Note"), markup("note"))
	b.staysText("class")
	b.audit("dead-letters-change")
	b.follow(button("^Acknowledge"))
	b.staysText("class", "message", "key", "note")
	b.audit("markup-dead-letters-group")
	b.follow(link(`-dlq/0/0$`))
	b.staysText("class", "message", "key", "stack", "payload", "header", "value")
	b.audit("markup-dead-letters-record")

	b.follow(link("^Resolve…$"))
	b.fill(field("^Note"), markup("resolution"))
	b.follow(button("^Resolve 1 dead letter$"))
	b.see("Resolved 1 dead letter")
	b.follow(link("^Dead letters$"))
	b.follow(link("^Activity$"))
	b.staysText("note", "resolution")
	b.audit("dead-letters-history")
}

func TestRecordPagesShowOnlyStartOfLargePayloads(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	const megabyte = 1 << 20
	binary := []byte{0xde, 0xad, 0xbe, 0xef, 0, 0x1b, 0xff, '<'}
	payloads := []struct {
		name  string
		value []byte
		want  string
	}{
		{"binary", bytes.Repeat(binary, megabyte/len(binary)), "de ?ad ?be ?ef"},
		{"text", []byte(strings.Repeat("w", megabyte)), "w{100}"},
		{"json", []byte(`{"items":[` + strings.Repeat(`{"sku":"A-1"},`, megabyte/14) + `{}]}`), `"sku": ?"A-1"`},
	}
	for _, p := range payloads {
		order, letter := w.order(p.name, time.Now().Add(time.Hour)), w.deadLetter(p.name, "TooLarge", "cannot parse")
		order.Value, letter.Value = p.value, p.value
		order.Key, letter.Key = binary, binary
		w.produce(order, letter)
	}
	w.start()
	w.awaitDeadLetters(len(payloads))

	b := w.logIn()
	for offset, p := range payloads {
		for page, topic := range map[string]string{"pending-record": "-delay", "dead-letters-record": "-dlq"} {
			b.open(page + "?at=" + w.orders + topic + "/0/" + strconv.Itoa(offset))
			b.seeMatch("Payload.*only the start is shown.*" + p.want)
			require.Less(t, len(b.text()), megabyte/2, "the page shows only the start")
			if p.name != "json" {
				b.audit(p.name + "-" + page)
			}
		}
	}
}
