//go:build compat

package compat

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

// endReplayLeases saves waiting for the lease of a killed replay to end.
func (d *deployment) endReplayLeases() {
	d.t.Helper()
	db := d.openStore("")
	_, err := db.Exec("update replay set alive = 0")
	require.NoError(d.t, errors.Join(err, db.Close()))
}

func TestReplayKeepsItsMergesAfterUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.6.0"), func(t *testing.T, from, to version) {
		d := deploy(t, 1, "")
		want := d.deadLetters("Timeout", 1)
		d.deadLetters("Timeout", 1)
		s := d.start(from, "dlq", "run")
		s.awaitIncidents(2)
		s.stop()
		id := decode[replay](t, d.cli(from, "dlq", "replay", d.name+"-dlq", "--yes", "-o", "json")).ID
		d.requireDelivered(d.name, want)

		require.Subset(t, d.answer(to, "dlq", "replays", "show", id), []string{".sent = 2", ".merged = 1"})
	})
}

// One version finds that a killed replay has lost its commits, and stops it. Only the store tells the other that it may repeat records.
func TestReplayStaysInDoubtAfterUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.6.0"), func(t *testing.T, from, to version) {
		const n = 200
		d := deploy(t, 2, "")
		d.deadLetters("Timeout", n)
		s := d.start(from, "dlq", "run")
		s.awaitIncidents(n)
		half := d.killReplay(from, s, "", d.name+"-dlq", n)
		s.stop()
		d.endReplayLeases()
		d.deleteGroup(d.name + ".replay")

		for _, v := range []version{from, to} {
			_, err := output("", v.binary, "dlq", "replay", "--resume", half.ID, "--yes", "-c", d.config)
			require.ErrorContains(t, err, "--resume "+half.ID+" --again", v.name)
		}
		require.Len(t, d.committedRecords(d.name), n/2)

		done := decode[replay](t, d.cli(to, "dlq", "replay", "--resume", half.ID, "--again", "--yes", "-o", "json"))
		require.Equal(t, replay{ID: half.ID, State: "done", Selected: n, Sent: n}, done)
		require.Len(t, d.committedRecords(d.name), n/2+half.Left)
	})
}
