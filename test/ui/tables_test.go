//go:build ui

package ui

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// requireUnsqueezed checks that no text wraps in the table row that has the given text.
func (b *tab) requireUnsqueezed(row string) {
	b.t.Helper()
	b.see(row)
	require.Empty(b.t, value[[]string](b, "uitest.wrapped(%s)", row), b.location().String())
}

func TestLongValueLeavesRoomForOtherColumns(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("k", 1000)
	w := newWorld(t, sharedBroker(t))
	due := time.Now().Add(time.Hour)
	longKey := w.order(long, due)
	longKey.Headers = longKey.Headers[:2] // The name would be too long.
	w.produce(longKey, w.order("order-42", due), w.retry("order-43", "Timeout", long))
	w.produce(w.deadLetter(long, "Declined", "no funds"), w.deadLetter("order-42", "Declined", "the card has no funds"))
	w.start()
	w.awaitPending(3)
	w.awaitDeadLetters(2)

	b := w.logIn()
	b.follow(link("^Pending$"))
	b.audit("long-pending")
	b.requireUnsqueezed("order-42")
	b.follow(link("^Cancel all"))
	b.requireUnsqueezed("order-42")

	b.open("dead-letters-records")
	b.audit("long-dead-letters")
	b.requireUnsqueezed("order-42")
}
