//go:build ui

package ui

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOperatorSendsOrDropsHeldRecords(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	for i, key := range []string{"dropped", "sent"} {
		r := w.order(key, time.Now().AddDate(0, 0, -30+29*i))
		r.Timestamp = time.Now().AddDate(0, 0, -30+29*i) // A new group holds a log that is older than the offsets' retention.
		w.produce(r)
	}
	w.start()

	b := w.logIn()
	b.open("cluster")
	b.follow(link("^Inspect and decide$"))
	w.await("the hold is committed", func() bool {
		var shown struct{ State string }
		return w.call("/v1/pending/"+w.orders+"-delay/0/1", "", &shown) == nil && shown.State == "held"
	})
	b.open("holds")
	b.fill(field("since a time"), "2d")
	b.audit("holds")
	b.follow(button("^Preview$"))
	b.see("Send 1 held record and drop 1?")
	b.fill(field("^Reason$"), "OPS-1204, compared with the ledger")
	b.audit("holds-decide")
	b.follow(button("^Decide for 1 partition$"))
	b.see("The decision is", "OPS-1204, compared with the ledger")
	b.audit("holds-decided")
	require.Equal(t, []string{"sent"}, w.delivered("sent"))
}
