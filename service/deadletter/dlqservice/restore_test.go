package dlqservice

import (
	"context"
	"database/sql"
	"errors"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testdocs"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/service/deadletter"
)

// backUpSQLite returns the path of a copy of the store.
func (x *sharedStore) backUpSQLite() string {
	backup := filepath.Join(x.t.TempDir(), storeFile)
	db, err := sql.Open("sqlite", x.file)
	require.NoError(x.t, err)
	_, err = db.ExecContext(x.t.Context(), "vacuum into ?", backup)
	require.NoError(x.t, errors.Join(err, db.Close()))
	return backup
}

func (x *sharedStore) at(offsets ...int64) (f deadletter.Filter) {
	for _, at := range offsets {
		f.Positions = append(f.Positions, delay.Position{Topic: x.origin + "-dlq", Offset: at})
	}
	return f
}

// stopAfterOne runs a replay, and stops it after its first record.
func (x *sharedStore) stopAfterOne(f deadletter.Filter) (id string) {
	ctx, stop := context.WithCancel(x.t.Context())
	defer stop()
	d := x.process(0, hookedOutlets{afterSend: func(err error) error {
		stop()
		return err
	}}.wrap)
	stopped, err := d.Replay(ctx, deadletter.Request{Filter: f, Rate: 9}, nil)
	require.NoError(x.t, err)
	require.EqualValues(x.t, 1, stopped.Sent)
	return stopped.ID
}

// finishAndRestore finishes a replay, and returns a process on a backup from before.
func (x *sharedStore) finishAndRestore(id, backup string) deadletter.Operations {
	x.resume(x.process(0, nil), id)
	x.file = backup
	return x.process(0, nil)
}

// requireRefused checks that a new replay is refused, and changes no replay.
func (x *sharedStore) requireRefused(d deadletter.Operations, r deadletter.Request, advice string) {
	x.t.Helper()
	before, err := d.Replays(x.t.Context(), 10)
	require.NoError(x.t, err)
	refused, err := d.Replay(x.t.Context(), r, nil)
	require.Zero(x.t, refused.Sent)
	require.ErrorIs(x.t, err, deadletter.ErrRequest)
	require.ErrorContains(x.t, err, advice)
	after, err := d.Replays(x.t.Context(), 10)
	require.NoError(x.t, err)
	require.Equal(x.t, before, after)
}

func (x *sharedStore) replay(d deadletter.Operations, r deadletter.Request) (sent int64) {
	x.t.Helper()
	done, err := d.Replay(x.t.Context(), r, nil)
	require.NoError(x.t, err)
	return done.Sent
}

func TestRestoredStoreRefusesNewReplayUntilOldOneIsResumed(t *testing.T) {
	run := func(x *sharedStore, backUp func() string) {
		id := x.stopAfterOne(deadletter.Filter{})
		d := x.finishAndRestore(id, backUp())
		x.requireRefused(d, deadletter.Request{}, "--resume "+id)
		x.requireRefused(d, deadletter.Request{Max: 1}, x.origin+"-dlq/0 offsets 1 to 2")
		done := x.resume(d, id)
		require.Equal(x.t, []int64{3, 0, 0}, []int64{done.Sent, done.Skipped, done.Left})
		require.Zero(x.t, x.replay(d, deadletter.Request{}))
		x.requireSent("a", "b", "c")
	}
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		t.Run("sqlite", func(t *testing.T) {
			x := newSharedStoreOn(t, b, testkafka.UniqueName(t))
			run(x, x.backUpSQLite)
		})
		t.Run("postgres", func(t *testing.T) {
			server := testpostgres.Own(t)
			run(newSharedStoreAt(t, b, testkafka.UniqueName(t), server.URL()), func() string {
				backup := server.Replica(t)
				backup.Promote(t)
				return backup.URL()
			})
		})
	})
}

func TestDocumentedBackupLinesRestoreStore(t *testing.T) {
	server := testpostgres.Own(t)
	dir := t.TempDir()
	run := func(program string) {
		line := testdocs.Code(t, "../../../docs/reference/dead-letters.md", program+" ")
		cmd := exec.CommandContext(t.Context(), "sh", "-c", strings.Replace(line, "URL", server.URL(), 1))
		cmd.Dir = dir
		said, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s\n%s", line, said)
	}
	for _, c := range []struct {
		store, backUp string
		restore       func(*sharedStore)
	}{
		{filepath.Join(dir, storeFile), "sqlite3", func(x *sharedStore) { x.file = filepath.Join(dir, "backup.db") }},
		{server.URL(), "pg_dump", func(*sharedStore) { run("pg_restore") }},
	} {
		x := newSharedStoreAt(t, testkafka.Fake(t), "orders", c.store)
		id := x.stopAfterOne(deadletter.Filter{})
		run(c.backUp)
		x.resume(x.process(0, nil), id)
		c.restore(x)

		d := x.process(0, nil)
		x.requireRefused(d, deadletter.Request{}, "--resume "+id)
		x.resume(d, id)
		x.requireSent("a", "b", "c")
	}
}

// A replay of other dead letters would overwrite the checkpoint, which alone tells what the old replay has sent.
func TestRestoredStoreProtectsCheckpointUntilIncidentsAreClosed(t *testing.T) {
	x := newSharedStore(t)
	id := x.stopAfterOne(x.at(0, 1))
	d := x.finishAndRestore(id, x.backUpSQLite())
	x.requireRefused(d, deadletter.Request{Filter: x.at(2)}, id)
	x.requireRefused(d, deadletter.Request{Filter: x.at(2), Again: true}, id)
	_, err := x.discard(d, 1)
	require.NoError(t, err)
	x.replay(d, deadletter.Request{})
	x.requireSent("a", "b", "c")
}

func TestRestoredStoreRefusesToResumeAnotherReplayOfPartition(t *testing.T) {
	x := newSharedStore(t)
	s := x.open(0)
	_, err := s.Begin(t.Context(), "other", deadletter.Request{Filter: x.at(2)}, 3)
	require.NoError(t, err)
	_, err = s.End(t.Context(), "other", 0, deadletter.ReplayStopped, "")
	require.NoError(t, errors.Join(err, s.Close()))
	id := x.stopAfterOne(x.at(0, 1))
	d := x.finishAndRestore(id, x.backUpSQLite())

	_, err = d.Resume(t.Context(), "other", false, nil)
	require.ErrorContains(t, err, "--resume "+id)
	x.resume(d, id)
	x.resume(d, "other")
	x.requireSent("a", "b", "c")
}

func TestAgainRepeatsWhatRestoredStoreForgot(t *testing.T) {
	x := newSharedStore(t)
	id := x.stopAfterOne(x.at(0, 1))
	d := x.finishAndRestore(id, x.backUpSQLite())
	x.replay(d, deadletter.Request{Filter: x.at(1, 2), Again: true})
	x.requireSent("a", "b", "b", "c")
}

func TestNewReplaySendsRestOfInterruptedOne(t *testing.T) {
	for name, interrupt := range map[string]func(*sharedStore){
		"stopped": func(x *sharedStore) { x.stopAfterOne(deadletter.Filter{}) },
		"killed":  func(x *sharedStore) { x.crash(1) },
	} {
		t.Run(name, func(t *testing.T) {
			x := newSharedStore(t)
			interrupt(x)
			d := x.process(time.Hour, nil)
			x.replay(d, deadletter.Request{Max: 1})
			x.replay(d, deadletter.Request{Max: 1})
			_, err := d.Change(t.Context(), deadletter.Change{Action: deadletter.Reopen, Filter: x.at(2)})
			require.NoError(t, err)
			x.replay(d, deadletter.Request{})
			x.requireSent("a", "b", "c", "c")
		})
	}
}

func TestRefusedReplayDoesNotFenceRunningOne(t *testing.T) {
	x := newSharedStore(t)
	second := x.process(0, nil)
	var refusals []error
	first := x.process(0, hookedOutlets{afterSend: func(err error) error {
		_, refusal := second.Replay(t.Context(), deadletter.Request{}, nil)
		refusals = append(refusals, refusal)
		return err
	}}.wrap)
	x.replay(first, deadletter.Request{Rate: 9})
	require.Len(t, refusals, 3)
	for _, err := range refusals {
		require.ErrorIs(t, err, deadletter.ErrRunning)
	}
	x.requireSent("a", "b", "c")
}

// The database fails over between a replay's two partitions, to a replica that lacks the progress of the first.
func TestPromotedReplicaRefusesNewReplayUntilIncidentsAreResolved(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		primary := testpostgres.Own(t)
		proxy := testkafka.NewProxy(t, primary.Addr())
		x := &sharedStore{t: t, broker: b, config: settings(t, b.Addrs()...), origin: testkafka.UniqueName(t)}
		x.file = strings.Replace(primary.URL(), primary.Addr(), proxy.Addr(), 1)
		b.CreateTopic(x.origin, 1, nil)
		b.CreateTopic(x.origin+"-dlq", 2, nil)
		var values []string
		for n := range 20 {
			values = append(values, strconv.Itoa(n))
		}
		s := x.open(0)
		defer s.Close()
		letters(t, b, s, x.origin+"-dlq", x.origin, values...)

		var replica *testpostgres.Server
		old, err := x.process(0, hookedOutlets{afterSend: func(err error) error {
			switch {
			case err != nil:
			case replica == nil:
				replica = primary.Replica(t)
			default:
				require.Eventually(t, func() bool {
					all, err := s.Replays(t.Context(), 1)
					return err == nil && all[0].Sent > 0
				}, timeout, 10*time.Millisecond)
				replica.Promote(t)
				proxy.Redirect(replica.Addr())
			}
			return err
		}}.wrap).Replay(t.Context(), deadletter.Request{}, nil)
		require.NoError(t, err)
		require.Equal(t, deadletter.ReplayDone, old.State)
		require.Positive(t, old.Left)

		d := x.process(0, nil)
		x.requireRefused(d, deadletter.Request{}, "--replay "+old.ID+" --state open")
		changed, err := d.Change(t.Context(), deadletter.Change{Action: deadletter.Resolve, Filter: deadletter.Filter{Replay: old.ID}})
		require.NoError(t, err)
		require.Equal(t, old.Left, changed.Incidents)
		require.Len(t, committed(t, b, x.origin, 20), 20)

		firstOfEach := []delay.Position{{Topic: x.origin + "-dlq"}, {Topic: x.origin + "-dlq", Partition: 1}}
		require.EqualValues(t, 2, x.replay(d, deadletter.Request{Filter: deadletter.Filter{Positions: firstOfEach}, Again: true}))
	})
}
