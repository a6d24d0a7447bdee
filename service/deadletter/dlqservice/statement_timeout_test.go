package dlqservice

import (
	"context"
	"database/sql"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
)

const statementTimeout = "&statement_timeout=500"

// lock locks a table of the store, until so many statements have waited for it or the test ends.
func lock(t *testing.T, url, table string, statements int) {
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), "lock table "+table)
	require.NoError(t, err)
	var holder sync.WaitGroup
	t.Cleanup(holder.Wait)
	holder.Go(func() {
		defer db.Close()
		defer func() { _ = tx.Rollback() }()
		for seen := map[string]bool{}; len(seen) < statements && t.Context().Err() == nil; {
			var waiter string
			const query = "select virtualtransaction from pg_sleep(0.02) left join pg_locks on relation = $1::regclass and not granted"
			if db.QueryRowContext(t.Context(), query, table).Scan(&waiter) == nil {
				seen[waiter] = true
			}
		}
	})
}

func TestReplayWaitsForLockBeyondStatementTimeout(t *testing.T) {
	server := testpostgres.Own(t)
	run := func(name string, test func(x *sharedStore, lock func(table string))) {
		t.Run(name, func(t *testing.T) {
			url := testpostgres.WithSchema(t, server.URL(), name)
			x := newSharedStoreAt(t, testkafka.Fake(t), "orders", url)
			x.file += statementTimeout
			test(x, func(table string) { lock(t, url, table, 2) })
			x.requireSent("a", "b", "c")
		})
	}
	run("sending", func(x *sharedStore, lock func(string)) {
		x.replay(x.process(0, hookedOutlets{beforeOpen: func() { lock("incident") }}.wrap), deadletter.Request{})
	})
	run("planning", func(x *sharedStore, lock func(string)) {
		d := x.process(0, nil)
		lock("incident")
		_, err := d.Plan(x.t.Context(), deadletter.Request{})
		require.NoError(x.t, err)
		lock("incident")
		x.replay(d, deadletter.Request{})
	})
	run("recovering", func(x *sharedStore, lock func(string)) {
		x.crash(1)
		lock("replay")
		x.replay(x.process(time.Hour, nil), deadletter.Request{})
	})
	run("resuming", func(x *sharedStore, lock func(string)) {
		id := x.stopAfterOne(deadletter.Filter{})
		d := x.process(0, nil)
		lock("replay")
		_, err := d.ReplayOf(x.t.Context(), id)
		require.NoError(x.t, err)
		lock("log")
		lock("replay")
		x.resume(d, id)
	})
	run("impatient", func(x *sharedStore, lock func(string)) {
		cluster, err := replayCluster(x.config, setup.ReplayGroup(x.config), zap.NewNop())
		require.NoError(x.t, err)
		options := deadletter.Options{ReplayerOptions: deadletter.ReplayerOptions{Patience: time.Millisecond}}
		d := deadletter.NewOperations(options, x.open(0), cluster, zap.NewNop())
		defer d.Close()
		lock("incident")
		_, err = d.Replay(x.t.Context(), deadletter.Request{}, nil)
		require.ErrorContains(x.t, err, "57014")
		x.replay(x.process(0, nil), deadletter.Request{})
	})
}

// slowCombinedWrites makes every write of several partitions time out. So do all others, until there has been such a write.
const slowCombinedWrites = `set search_path = backlog;
create sequence combined;
create function slow() returns trigger language plpgsql as $$ begin
	if (select count(distinct log) from added) > 1 then
		perform nextval('combined'), pg_sleep(3600);
	elsif not (select is_called from combined) then
		perform pg_sleep(3600);
	end if;
	return null;
end $$;
create trigger slow after insert on incident referencing new table as added execute function slow()`

func TestIngestSplitsWriteThatExceedsStatementTimeout(t *testing.T) {
	server := testpostgres.Own(t)
	b := testkafka.Fake(t)
	b.CreateTopic("orders-dlq", 4, nil)
	var backlog []*kgo.Record
	for n := range 40 {
		backlog = append(backlog, &kgo.Record{Topic: "orders-dlq", Key: []byte(strconv.Itoa(n))})
	}
	testkafka.Produce(t, b, backlog...)
	c := settings(t, b.Addrs()...)
	c.DeadLetters.Topics = []string{"orders-dlq"}
	c.DeadLetters.Store = config.Secret(testpostgres.WithSchema(t, server.URL(), "backlog"))
	s, err := openStore(t.Context(), c, 0, zap.NewNop())
	require.NoError(t, err)
	defer s.Close()
	server.Exec(t, slowCombinedWrites)
	c.DeadLetters.Store += statementTimeout

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { New(c, nil, zap.NewNop()).Supervise(t.Context(), context.WithoutCancel(t.Context())) })
	require.Eventually(t, func() bool {
		n, err := s.Count(t.Context(), deadletter.Filter{})
		return err == nil && n == 40
	}, timeout, 50*time.Millisecond)
}
