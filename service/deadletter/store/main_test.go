package store

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/service/deadletter"
)

func TestMain(m *testing.M) {
	if work := os.Getenv(adderChild); work != "" {
		fmt.Fprintln(os.Stderr, runAdderChild(work))
		os.Exit(1)
	}
	goleak.VerifyTestMain(suite{m})
}

// suite stops the tests' PostgreSQL server before the goroutine leak check.
type suite struct{ m *testing.M }

func (s suite) Run() int {
	code := s.m.Run()
	if err := testpostgres.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return max(code, 1)
	}
	return code
}

// start is the fake time at which tests begin. It is in the middle of an hour.
var start = time.Date(2026, 3, 8, 12, 34, 56, 789e6, time.UTC)

// clock is the fake clock that a test's stores share.
type clock struct{ time.Time }

func (c *clock) now() time.Time          { return c.Time }
func (c *clock) pass(some time.Duration) { c.Time = c.Add(some) }

// testDB is a database that belongs to one test.
type testDB struct {
	url string
	*clock
}

// open opens a separate Store on the database, as another process would.
func (d testDB) open(t testing.TB) *Store {
	t.Helper()
	s, err := Open(t.Context(), Options{URL: d.url, Now: d.now, Patience: 10 * time.Second}, zaptest.NewLogger(t))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// each runs a test on SQLite and on PostgreSQL.
func each(t *testing.T, test func(t *testing.T, d testDB)) {
	t.Run("sqlite", func(t *testing.T) {
		test(t, testDB{filepath.Join(t.TempDir(), "dead letters?.db"), &clock{start}})
	})
	t.Run("postgres", func(t *testing.T) {
		test(t, testDB{testpostgres.Need(t), &clock{start}})
	})
}

// logOf returns the identity of a partition in the tests' cluster.
func logOf(topic string, partition int32) deadletter.Log {
	id := offset.TopicID{1}
	copy(id[1:], topic)
	return deadletter.Log{Cluster: "the-cluster", TopicID: id, Topic: topic, Partition: partition}
}

// died returns an incident with default fields at an offset. The optional functions then modify it.
func died(topic string, at int64, change ...func(i *deadletter.Incident)) deadletter.Incident {
	log := logOf(topic, 0)
	i := deadletter.Incident{
		Cluster: log.Cluster, TopicID: log.TopicID,
		Position: delay.Position{Topic: topic, Offset: at},
		State:    deadletter.Open,
		Died:     start.Add(-time.Minute),
		Key:      fmt.Appendf(nil, "order-%d", at),
		Size:     300,
		Reason:   delay.ReasonMaxRetryExceeded,
		Class:    "java.net.SocketTimeoutException",
		Message:  fmt.Sprintf("order %d: read timed out", at),
		Attempts: 5,
		Born:     delay.Position{Topic: "orders", Partition: 3, Offset: at + 1000},
		Previous: delay.Position{Topic: "orders-retry", Partition: 1, Offset: at + 500},

		FirstFailure: start.Add(-time.Hour),
	}
	for _, c := range change {
		c(&i)
	}
	i.Group, _ = deadletter.GroupOf(&i)
	return i
}

// pageOf returns a page with incidents of one partition, which starts at the store's read position.
func pageOf(t testing.TB, s *Store, incidents ...deadletter.Incident) deadletter.Page {
	t.Helper()
	log := incidents[0].Log()
	from, err := s.Next(t.Context(), log)
	require.NoError(t, err)
	next := from
	for _, i := range incidents {
		next = max(next, i.Position.Offset+1)
	}
	return deadletter.Page{Log: log, From: from, Next: next, Incidents: incidents}
}

func add(t testing.TB, s *Store, incidents ...deadletter.Incident) []deadletter.News {
	t.Helper()
	news, err := s.Add(t.Context(), []deadletter.Page{pageOf(t, s, incidents...)})
	require.NoError(t, err)
	requireRight(t, s)
	return news
}

func list(t testing.TB, s *Store, f deadletter.Filter) []deadletter.Incident {
	t.Helper()
	l, err := s.List(t.Context(), f, deadletter.Order{})
	require.NoError(t, err)
	return l.Incidents
}

func offsets(incidents []deadletter.Incident) []int64 {
	list := []int64{}
	for _, i := range incidents {
		list = append(list, i.Position.Offset)
	}
	return list
}

// requireRight recounts the incident rows and compares the result with the store's counts.
func requireRight(t testing.TB, s *Store) {
	t.Helper()
	for what, query := range map[string]string{
		"tally": `select count(*) from (
			select branch, hour, state, attempts, replays, count from tally except
			select branch, died / 3600000, state, attempts, replays, count(*) from incident group by 1, 2, 3, 4, 5) t`,
		"incidents that are not in tally": `select (select count(*) from incident) - (select coalesce(sum(count), 0) from tally)`,
		"groups": `select count(*) from cause c where count <> (select count(*) from incident i join branch b on b.id = i.branch where b.cause = c.id)
			or open <> (select count(*) from incident i join branch b on b.id = i.branch where b.cause = c.id and i.state = 0)
			or count = 0 or (open = 0) <> (state = 2)`,
		"branches": `select count(*) from branch b where not exists (select 1 from incident i where i.branch = b.id)`,
		"shares": `select count(*) from share s where waiting <>
			(select count(*) from item t where t.replay = s.replay and t.log = s.log and t.state = 0 and t.off >= s.done)`,
		"replays": `select count(*) from replay r where selected <> sent + skipped +
			(select coalesce(sum(waiting), 0) from share where replay = r.id)
			or died_again > sent`,
		"items without an incident": `select count(*) from item t where not exists
			(select 1 from incident i where i.log = t.log and i.off = t.off)`,
	} {
		var wrong int
		require.NoError(t, s.db.QueryRowContext(context.Background(), query).Scan(&wrong), what)
		require.Zero(t, wrong, what)
	}
}
