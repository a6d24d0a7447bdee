//go:build compat

package compat

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/service/deadletter/store"
)

func (d *deployment) deadLetterSaying(key, message string) {
	d.t.Helper()
	d.produce(d.record("-dlq", 0, key, "original-topic", d.name, "dlq-reason", "NON_RETRYABLE", "last-error-msg", message))
}

// The group of a numeric key keeps its id, and the release can read what is left after its first incident has expired.
func TestErrorGroupOutlivesItsFirstIncidentThroughUpgradeAndRollback(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		const later = "Key (id)=(abc) already exists."
		d := deploy(t, 1, "")
		d.deadLetterSaying("old@example.org", "Key (id)=(4711) already exists.")
		s := d.start(release, "dlq", "run")
		s.awaitIncidents(1)
		beforeReplay := time.Now()
		d.cli(release, "dlq", "replay", d.name+"-dlq", "--key", "old@example.org", "--yes")
		s.stop()

		s = d.start(current, "dlq", "run")
		d.deadLetterSaying("new@example.org", later)
		s.awaitIncidents(2)
		s.stop()
		type group struct {
			Sample string
			Count  int
		}
		groups := func() []group { return decode[[]group](t, d.cli(release, "dlq", "groups", "-o", "json")) }
		require.Equal(t, []group{{"Key (id)=(4711) already exists.", 2}}, groups())

		incidents, err := store.Open(t.Context(), store.Options{URL: filepath.Join(d.data, "dead-letters.db")}, zap.NewNop())
		require.NoError(t, err)
		defer incidents.Close()
		_, err = incidents.Expire(t.Context(), beforeReplay, 10) // The service would take a minute.
		require.NoError(t, err)

		require.Equal(t, []group{{later, 1}}, groups())
		replays := d.cli(release, "dlq", "replays", "-o", "json")
		require.Contains(t, replays, "expired")
		require.NotContains(t, replays, "old@example.org")
	})
}
