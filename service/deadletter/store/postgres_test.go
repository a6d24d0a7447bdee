package store

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/service/deadletter"
)

// To the server, a machine that dies inside a write is a client that sends nothing more.
func TestSilentWriterLosesWriteLock(t *testing.T) {
	t.Parallel() // It waits for 30 s.
	d := testDB{testpostgres.Need(t), &clock{start}}
	silent, other := d.open(t), d.open(t)
	page := pageOf(t, other, died("orders-dlq", 1))
	err := silent.write(t.Context(), "store incidents", func(tx *txn) error {
		var limit string
		require.NoError(t, one(t.Context(), tx, sqlf("show idle_in_transaction_session_timeout"), &limit))
		require.Eventually(t, func() bool {
			_, err := other.Add(t.Context(), []deadletter.Page{page})
			return err == nil
		}, 2*time.Minute, 10*time.Millisecond)
		require.Equal(t, "30s", limit)
		_, err := advanceLog(t.Context(), tx, &page)
		return err
	})
	require.ErrorIs(t, err, deadletter.ErrUnavailable, "a process that was only suspended must retry")
	add(t, silent, died("orders-dlq", 2))
}

func TestConnectionIsNotReusedAfterReadOnlyError(t *testing.T) {
	primary := testpostgres.Own(t)
	d := testDB{primary.URL(), &clock{start}}
	add(t, d.open(t), died("orders-dlq", 1))
	// New connections go to the replica while the proxy refuses them.
	proxy := testkafka.NewProxy(t, primary.Addr())
	d.url = strings.Replace(d.url, primary.Addr(), proxy.Addr()+","+primary.Replica(t).Addr(), 1)
	proxy.Refuse()
	s := d.open(t)
	pages := []deadletter.Page{pageOf(t, s, died("orders-dlq", 2))}
	for range 2 {
		require.Len(t, list(t, s, deadletter.Filter{}), 1)
		_, err := s.Add(t.Context(), pages)
		require.ErrorIs(t, err, deadletter.ErrUnavailable)
		require.ErrorContains(t, err, "read-only")
	}
	proxy.Resume()
	_, err := s.Add(t.Context(), pages)
	require.NoError(t, err)
}

func TestErrorNamesMissingGrant(t *testing.T) {
	t.Parallel() // The migration library retries for 3 s.
	server := testpostgres.Own(t)
	add(t, testDB{server.URL(), &clock{start}}.open(t), died("orders-dlq", 1))
	for role, c := range map[string]struct{ has, lacks string }{
		"nothing": {"connect on database postgres", `GRANT USAGE ON SCHEMA "dead_letters" TO "nothing"`},
		"uses":    {"usage on schema dead_letters", tableGrant("uses")},
		"creates": {"all on schema dead_letters", tableGrant("creates")},
	} {
		t.Run(role, func(t *testing.T) {
			d := newRole(t, server, role)
			server.Exec(t, "grant "+c.has+" to "+role)
			err := openError(t, d.url)
			require.ErrorContains(t, err, c.lacks)
			require.NotContains(t, err.Error(), "already exists")
			server.Exec(t, c.lacks+";"+tableGrant(role))
			require.Len(t, list(t, d.open(t), deadletter.Filter{}), 1)
		})
	}
	t.Run("reads", func(t *testing.T) {
		d := newRole(t, server, "reads")
		server.Exec(t, "grant usage on schema dead_letters to reads; grant select on all tables in schema dead_letters to reads")
		s := d.open(t)
		require.Len(t, list(t, s, deadletter.Filter{}), 1)
		_, err := s.Begin(t.Context(), "r", deadletter.Request{}, 3)
		require.ErrorContains(t, err, tableGrant("reads"))
		server.Exec(t, tableGrant("reads"))
		_, err = s.Begin(t.Context(), "r", deadletter.Request{}, 3)
		require.NoError(t, err)
	})
	t.Run("search_path in options", func(t *testing.T) {
		d := newRole(t, server, "team")
		server.Exec(t, "drop schema dead_letters cascade; create schema team authorization team")
		err := openError(t, d.url+"?options=-csearch_path%3Dteam")
		require.ErrorContains(t, err, `create schema "dead_letters"`)
		require.ErrorContains(t, err, "search_path=")
		d.url += "?search_path=team"
		add(t, d.open(t), died("orders-dlq", 1))
	})
}

func tableGrant(role string) string {
	return `GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA "dead_letters" TO "` + role + `"`
}

func newRole(t *testing.T, server *testpostgres.Server, role string) testDB {
	server.Exec(t, "create role "+role+" login password '"+testpostgres.Password+"'")
	return testDB{strings.Replace(server.URL(), "//postgres:", "//"+role+":", 1), &clock{start}}
}
