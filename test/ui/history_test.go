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
	require.NoError(t, w.call("/v1/dead-letters/replays", `{"filter": {"topics": ["`+w.orders+`-dlq"]}, "by": "ops", "note": "OPS-1204"}`, new(any)))
	w.await("the replay and the commit", func() bool {
		var history struct{ Summary string }
		return w.call("/v1/history?key="+key, "", &history) == nil && history.Summary == "dead-lettered, then replayed"
	})
	w.changeTarget("pause")
	w.produce(w.order(key, time.Now()))

	b := w.logIn()
	b.fill(field("^Find a key"), key)
	b.enter()
	b.see("dead-lettered, then replayed; 1 waiting", "by the producer", "TimeoutError", "MAX_RETRY_EXCEEDED", "by ops, OPS-1204", "which is paused")
	b.audit("history")
	b.follow(link(`-dlq/0/0$`).in("MAX_RETRY_EXCEEDED"))
	b.follow(link("^History of this key$"))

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
