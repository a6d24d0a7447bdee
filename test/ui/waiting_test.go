//go:build ui

package ui

import (
	"testing"
	"time"
)

func TestRetryShowsItsLastError(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.produce(w.retry("order-42", "TimeoutError", markup("message")))
	w.start()

	b := w.logIn()
	b.follow(link("^Pending$"))
	b.staysText("Last error: TimeoutError: message")
	b.follow(link(`-retry/0/0$`))
	b.staysText("Last error TimeoutError: message")
	b.audit("pending-retry")
}

func TestOverdueRecordLeadsToItsTarget(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.more = "targets: {limits: [{topics: [" + w.orders + "], rate: 1/h}]}"
	due := time.Now()
	w.produce(w.order("order-41", due), w.order("order-42", due), w.order("order-43", due))
	w.start()

	b := w.logIn()
	b.findOrder("order-43")
	b.see("for the rate limit of " + w.orders + ", 1/h")
	w.changeTarget("pause")
	b.findOrder("order-43")
	b.see("It waits for " + w.orders + ", which is paused, by test")
	b.audit("pending-overdue")
	b.follow(link("^Show the target$"))
	b.see("Paused", "By test")
}
