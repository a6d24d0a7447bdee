package store

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/service/deadletter"
)

func eachPoolMode(t *testing.T, test func(t *testing.T, direct, pooled testDB)) {
	for _, mode := range []string{"session", "transaction"} {
		t.Run(mode, func(t *testing.T) {
			direct := testDB{testpostgres.Need(t), &clock{start}}
			test(t, direct, testDB{testpostgres.PgBouncer(t, direct.url, mode), direct.clock})
		})
	}
}

func TestProcessesShareStoreThroughPgBouncer(t *testing.T) {
	eachPoolMode(t, func(t *testing.T, direct, pooled testDB) {
		const processes, pages = 4, 10
		run := func(topic string) error {
			s, err := Open(t.Context(), Options{URL: pooled.url, Now: pooled.now}, zaptest.NewLogger(t))
			if err != nil {
				return err
			}
			defer s.Close()
			for at, from := int64(0), int64(-1); at < pages; at, from = at+1, at+1 {
				page := deadletter.Page{Log: logOf(topic, 0), From: from, Next: at + 1, Incidents: []deadletter.Incident{died(topic, at)}}
				if _, err := s.Add(t.Context(), []deadletter.Page{page}); err != nil {
					return err
				}
				if _, err := s.Groups(t.Context(), deadletter.Filter{Text: "timed out"}, nil); err != nil {
					return err
				}
			}
			return nil
		}
		ended := make(chan error)
		for n := range processes {
			go func() { ended <- run(fmt.Sprintf("topic%d-dlq", n)) }()
		}
		var errs []error
		for range processes {
			errs = append(errs, <-ended)
		}
		require.Equal(t, make([]error, processes), errs)

		s := pooled.open(t)
		_, err := s.Begin(t.Context(), "r", deadletter.Request{}, 3)
		require.NoError(t, err)
		require.NoError(t, s.Sent(t.Context(), "r", logOf("topic0-dlq", 0), pages))
		same := direct.open(t)
		require.Len(t, list(t, same, deadletter.Filter{}), processes*pages)
		require.Len(t, list(t, same, deadletter.Filter{States: []deadletter.State{deadletter.Replayed}}), pages)
		requireRight(t, same)
	})
}

func TestSchemaMigrationThroughPgBouncerKeepsIncidents(t *testing.T) {
	eachPoolMode(t, func(t *testing.T, direct, pooled testDB) {
		old := direct.open(t)
		orders(t, old, 4)
		want := list(t, old, deadletter.Filter{})
		_, err := old.db.ExecContext(t.Context(), downToSchema2)
		require.NoError(t, err)
		require.Equal(t, want, list(t, pooled.open(t), deadletter.Filter{}))
	})
}

// With PgBouncer's transaction pooling, the next client gets the same server connection and would inherit its state.
func TestStoreLeavesNoSessionStateInPgBouncer(t *testing.T) {
	pooled := testpostgres.PgBouncer(t, testpostgres.Need(t), "transaction")
	s := testDB{pooled, &clock{start}}.open(t)
	_, err := s.Add(t.Context(), []deadletter.Page{pageOf(t, s, died("orders-dlq", 1))})
	require.NoError(t, err)

	u, err := url.Parse(pooled)
	require.NoError(t, err)
	u.RawQuery = "default_query_exec_mode=simple_protocol"
	other, err := pgx.Connect(t.Context(), u.String())
	require.NoError(t, err)
	defer other.Close(t.Context())
	for range 4 {
		var left int
		require.NoError(t, other.QueryRow(t.Context(), `select (select count(*) from pg_prepared_statements)
			+ (select count(*) from pg_settings where name ~ '^search_path$|_timeout$|^tcp_' and source = 'session')
			+ (select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid())`).Scan(&left))
		require.Zero(t, left)
	}
}
