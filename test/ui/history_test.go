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

func TestSearchBoxLeadsToTimelineOfKey(t *testing.T) {
	t.Parallel()
	const key = "order-4711"
	w := newWorld(t, sharedBroker(t))
	w.start()
	failure := func(count string) *kgo.Record {
		return &kgo.Record{Topic: w.orders + "-retry", Key: []byte(key), Value: []byte(key), Headers: headers(
			"original-topic", w.orders, "retry-count", count, "delay-ms", "0",
			"last-error-class", "TimeoutError", "last-error-msg", "no answer from <b>"+strings.Repeat("gateway", 12))}
	}
	w.produce(w.order(key, time.Now().Add(time.Hour)), &kgo.Record{Topic: w.orders + "-delay", Key: []byte(key), Headers: headers("delay-cancel", "close-"+key)})
	w.produce(failure("1"))
	w.delivered(key)
	w.produce(failure("99"))
	w.awaitDeadLetters(1)

	b := w.logIn()
	b.fill(field("^Find a key"), w.orders+"-dlq/0/0")
	b.enter()
	b.see(key+": dead-lettered", "attempt 1 of 5")
	b.audit("history-dead-letter")
	b.follow(link("^Replay "))
	b.fill(field("^Note"), "OPS-1204")
	b.follow(button("^Replay 1 dead letter$"))
	w.await("the replay and the commit", func() bool {
		var history struct{ Summary string }
		return w.call("/v1/history?key="+key, "", &history) == nil && history.Summary == "dead-lettered, then replayed"
	})
	w.changeTarget("pause")
	w.produce(w.order(key, time.Now()))

	b.fill(field("^Find a key"), key+" ")
	b.enter()
	b.see("dead-lettered, then replayed; 1 waiting", "by the producer", "TimeoutError", "MAX_RETRY_EXCEEDED", "by anna, OPS-1204", "which is paused")
	require.Empty(t, b.names(link("^Replay ")), "the dead letter is closed")
	require.NotContains(t, b.text(), "a consumer succeeded")
	b.audit("history")
	b.click(button("^What was read$"))
	b.see("a consumer succeeded")
	b.follow(link(`-dlq/0/0$`).in("MAX_RETRY_EXCEEDED"))
	b.follow(link("^History of this key$"))
	b.follow(link("^Cancel "))
	b.follow(button("^Cancel 1 record$"))
	b.see("1 record was cancelled")
	b.open("history")

	// The search waits for an open transaction, so the page also asks for its progress.
	open := testkafka.NewTxnWriter(t, w.broker, w.orders+"-dlq")
	open.Begin()
	open.Write(1)
	defer open.End(kgo.TryAbort)
	b.fill(field("^Search for$"), "order-0")
	b.fill(field("^Written since$"), "2h")
	b.follow(button("^Search$"))
	b.see("no record was seen", "written before", "open transaction")
	b.audit("history-empty")
}

func TestSearchBoxFindsTimerByName(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.produce(w.order("order-42", time.Now().Add(time.Hour)))
	w.start()

	b := w.logIn()
	b.fill(field("^Find a key"), "close-order-42")
	b.enter()
	b.see("order-42: 1 waiting", "Found by the name close-order-42")
	b.audit("history-name")
}
