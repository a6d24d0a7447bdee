//go:build ui

package ui

import (
	"strconv"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// findOrder searches for a key and opens the record.
func (b *tab) findOrder(key string) {
	b.t.Helper()
	b.follow(link("^Pending$"))
	b.fill(field("^Key$"), key)
	b.follow(button("^Search$"))
	require.Equal(b.t, key, b.location().Query().Get("key"), "the filter is in the URL")
	require.Len(b.t, b.names(link(`-delay/0/\d+$`)), 1)
	b.follow(link(`-delay/0/\d+$`))
}

func TestPendingShowsRecordsOnTheFirstScreen(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	var orders []*kgo.Record
	for i := range 12 {
		orders = append(orders, w.order("order-"+strconv.Itoa(i), time.Now().Add(3*time.Hour)))
	}
	w.produce(orders...)
	w.start()
	w.awaitPending(len(orders))

	b := w.logIn()
	b.follow(link("^Pending$"))
	b.see("soonest first")
	const rowsInView = "[...document.querySelectorAll('#results tbody tr')].filter(r => r.getBoundingClientRect().bottom <= innerHeight).length"
	b.await(rowsInView + " >= 8")
	b.show(phone)
	b.await(rowsInView + " >= 2")

	b.click(field(`^Select \S+$`))
	require.Len(t, b.names(button(`selected \(1\)$`)), 3)
}

func TestRecordCancelledInConsoleIsNotDelivered(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	w.start()
	// The pause keeps due records pending however long the browser takes.
	w.changeTarget("pause")
	due := time.Now()
	w.produce(w.order("order-41", due), w.order("order-42", due), w.order("sentinel", due.Add(time.Millisecond)))
	w.awaitPending(3)

	b := w.logIn()
	b.findOrder("order-42")
	b.see("close-order-42")
	b.follow(link("^Cancel record$"))
	b.see("Cancel 1 pending record?")
	b.fill(field("^Reason$"), "OPS-1204, paid by invoice")
	b.audit("pending-cancel")
	b.follow(button("^Cancel 1 record$"))
	b.see("1 record was cancelled")
	b.audit("pending-result")
	b.follow(link(`-delay/0/\d+$`))
	b.see("Changes by operators", "OPS-1204, paid by invoice")
	b.audit("pending-record-cancelled")

	w.changeTarget("resume")
	require.Equal(t, []string{"order-41", "sentinel"}, w.delivered("sentinel"))
}

func TestConsoleReschedulesAndReleasesRecords(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	due := time.Now().Add(time.Hour)
	w.produce(w.order("moved", due), w.order("released", due), w.order("untouched", due))
	w.start()
	w.awaitPending(3)

	b := w.logIn()
	b.findOrder("moved")
	b.follow(link("^Reschedule$"))
	newDue := time.Now().UTC().AddDate(0, 0, 2).Truncate(time.Minute)
	b.fill(field("^New due time$"), newDue.Format("2006-01-02 15:04"))
	b.follow(button("^Preview$"))
	b.audit("pending-reschedule")
	b.follow(button("^Reschedule 1 record$"))
	b.see("1 record was rescheduled")
	copied := testkafka.ReadExactly(t, w.broker, w.orders+"-delay", 6)[4] // between two verdict requests
	require.Equal(t, "moved", string(copied.Key))
	require.Contains(t, copied.Headers, headers("deliver-at", strconv.FormatInt(newDue.UnixMilli(), 10))[0])

	b.follow(link("^Pending$"))
	b.click(field("^Select ").in("close-released"))
	b.follow(button(`^Release selected \(\d+\)$`))
	b.follow(button("^Release 1 record$"))
	b.see("1 record was released")
	require.Equal(t, []string{"released"}, w.delivered("released"))
	w.awaitPending(2)
}

func TestClickOnChartBarListsOnlyRecordsDueInItsPeriod(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	soon, late := time.Now().Add(3*time.Hour), time.Now().Add(10*time.Hour)
	w.produce(w.order("soon-1", soon), w.order("soon-2", soon), w.order("soon-3", soon), w.order("late-1", late), w.order("late-2", late))
	w.start()
	w.awaitPending(5)

	b := w.logIn()
	b.follow(link("^Day$"))
	b.follow(link(": 3 records$"))
	b.see("Pending records", "close-soon-1", "close-soon-2", "close-soon-3")
	b.audit("pending-chart")
	require.NotContains(t, b.text(), "close-late")

	b.follow(link(": 2 records$"))
	b.see("close-late-1", "close-late-2")
	require.NotContains(t, b.text(), "close-soon")

	b.navigate(func() { b.do(chromedp.Reload()) })
	b.see("close-late-1", "close-late-2")
	require.NotContains(t, b.text(), "close-soon", "the filter is in the URL")
}

func TestRecordCanBeReleasedWithKeyboardOnly(t *testing.T) {
	t.Parallel()
	w := newWorld(t, sharedBroker(t))
	due := time.Now().Add(time.Hour)
	w.produce(w.order("order-41", due), w.order("order-42", due))
	w.start()
	w.awaitPending(2)

	b := newTab(t, w.console())
	b.open("")
	b.tabTo(field("^Token$"))
	b.press(token)
	b.enter()
	b.tabTo(link("^Pending$"))
	b.enter()
	b.tabTo(field("^Key$"))
	b.press("order-42")
	b.enter()
	for _, next := range []element{link(`-delay/0/\d+$`), link("^Release now$"), button("^Release 1 record$")} {
		b.tabTo(next)
		b.enter()
	}
	b.see("1 record was released")
	require.Equal(t, []string{"order-42"}, w.delivered("order-42"))
}
