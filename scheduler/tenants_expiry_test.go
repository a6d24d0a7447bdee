package scheduler

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/figures"
)

func TestExpiredRecordsOfManyTenantsDelayNoLaterOnes(t *testing.T) {
	withTenants(t, 10, func(t *testing.T, w *harness, _ *fakeTenants) {
		w.rules.MaxLateness = 3 * time.Second
		w.start()
		for i := range 5000 {
			w.topic.addFor(strconv.Itoa(i%500), 1, 100, time.Second)
		}
		later := w.topic.addFor("7", 1, 100, 8*time.Second)
		w.after(9 * time.Second)
		require.Equal(t, 5001, len(w.out.all())) //nolint:testifylint // Len would print them all.
		seven := w.sentByTenant()["7"]
		require.Equal(t, later, seven[len(seven)-1].offset)
	})
}

func TestOutlookReportsNoPauseOfTenantThatWasJustResumed(t *testing.T) {
	withTenants(t, 0, func(t *testing.T, w *harness, tenants *fakeTenants) {
		waits := func() []figures.Wait {
			outlooks, err := w.s.Outlooks(t.Context(), false)
			require.NoError(t, err)
			return outlooks[0].Waits
		}
		paused := figures.Wait{Subject: "a", Reason: figures.WaitPaused}
		tenants.pause("acme", true)
		w.start()
		w.topic.addFor("acme", 3, 100, time.Second)
		w.after(2500 * time.Millisecond)
		require.Contains(t, waits(), paused)

		tenants.pause("acme", false)
		require.NotContains(t, waits(), paused)
	})
}
