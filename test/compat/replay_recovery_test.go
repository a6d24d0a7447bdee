//go:build compat

package compat

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testpostgres"
)

// endReplayLeases saves waiting for the lease of a killed replay to end.
func (d *deployment) endReplayLeases() {
	d.t.Helper()
	db := d.openStore()
	_, err := db.Exec("update replay set alive = 0")
	require.NoError(d.t, errors.Join(err, db.Close()))
}

func TestReplayKeepsItsMergesAfterUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.6.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "")
		var id string
		d.stored(from, func() {
			want := d.deadLetters("Timeout", 1)
			d.deadLetters("Timeout", 1)
			s := d.start(from, "dlq", "run")
			s.awaitIncidents(2)
			s.stop()
			id = decode[replay](t, d.cli(from, "dlq", "replay", d.name+"-dlq", "--yes", "-o", "json")).ID
			d.requireDelivered(d.name, want)
		}, &id)

		require.Subset(t, d.answer(to, "dlq", "replays", "show", id), []string{".sent = 2", ".merged = 1"})
	})
}

// One version finds that a killed replay has lost its commits, and stops it. Only the store tells the other that it may repeat records.
func TestReplayStaysInDoubtAfterUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.6.0"), func(t *testing.T, from, to version) {
		const n = 200
		d := from.deploy(t, 2, "")
		var half replay
		requireInDoubt := func(v version) {
			_, err := d.try(v, "dlq", "replay", "--resume", half.ID, "--yes")
			require.ErrorContains(t, err, "--resume "+half.ID+" --again", v.name)
		}
		d.stored(from, func() {
			d.deadLetters("Timeout", n)
			s := d.start(from, "dlq", "run")
			s.awaitIncidents(n)
			half = d.killReplay(from, s, d.name+"-dlq", n)
			s.stop()
			d.endReplayLeases()
			d.deleteGroup(d.name + ".replay")

			requireInDoubt(from)
		}, &half)
		requireInDoubt(to)
		require.Len(t, d.committedRecords(d.name), n/2)

		done := decode[replay](t, d.cli(to, "dlq", "replay", "--resume", half.ID, "--again", "--yes", "-o", "json"))
		require.Equal(t, replay{ID: half.ID, State: "done", Selected: n, Sent: n}, done)
		require.Len(t, d.committedRecords(d.name), n/2+half.Left)
	})
}

// A store from before 1.2.0 does not know its birth, so it refuses no dead letter as older than itself.
func TestStoreKeepsItsBirthAfterUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("1.1.0"), func(t *testing.T, from, to version) {
		t.Run("sqlite", func(t *testing.T) { replayOldDeadLetters(t, from, to, "") })
		t.Run("postgres", func(t *testing.T) { replayOldDeadLetters(t, from, to, testpostgres.Need(t)) })
	})
}

func replayOldDeadLetters(t *testing.T, creator, other version, postgres string) {
	d := creator.deploy(t, 1, "").withStore(postgres)
	open := func(v version) {
		s := d.start(v, "dlq", "run")
		s.awaitIncidents(1)
		s.stop()
	}
	d.stored(creator, func() {
		died := strconv.FormatInt(time.Now().AddDate(0, -1, 0).UnixMilli(), 10)
		d.produce(d.record("-dlq", 0, "old", "original-topic", d.name, "dlq-reason", "NON_RETRYABLE", "dlq-time", died))
		open(creator)
	})
	open(other)

	_, err := d.try(other, "dlq", "replay", d.name+"-dlq", "--yes")
	if creator.since("1.2.0") {
		require.ErrorContains(t, err, "the incident store was created at")
		id := decode[[]replay](t, d.cli(creator.orCurrent(), "dlq", "replays", "-o", "json"))[0].ID
		d.cli(creator.orCurrent(), "dlq", "replay", "--resume", id, "--again", "--yes")
	} else {
		require.NoError(t, err)
	}
	d.requireDelivered(d.name, []string{"old"})
}
