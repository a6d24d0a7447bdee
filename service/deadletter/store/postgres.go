package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/pressly/goose/v3/database"
	"go.uber.org/zap"
)

// postgres is the engine for a PostgreSQL server. It keeps no state in a session (locks, settings, named
// statements, LISTEN), so it works behind a pooler in transaction mode.
type postgres struct {
	pool     *connector
	schema   string
	patience time.Duration
}

func newPostgres(o Options, log *zap.Logger) (*postgres, error) {
	a, err := parseAddress(o.URL)
	if err != nil {
		return nil, err
	}
	first, _, _ := strings.Cut(a.searchPath, ",")
	return &postgres{pool: &connector{currentURL: o.CurrentURL, log: log, good: a}, schema: strings.Trim(first, ` "`), patience: o.Patience}, nil
}

func (p *postgres) open(ctx context.Context) (*sql.DB, error) {
	db := sql.OpenDB(p.pool)
	db.SetMaxOpenConns(4)
	db.SetConnMaxIdleTime(5 * time.Minute)
	db.SetConnMaxLifetime(30 * time.Minute) // Busy connections must pick up a rotated URL too.
	if err := p.makeSchema(ctx, db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// makeSchema creates the schema if it is missing. It checks first, because the user may lack the right to create one.
func (p *postgres) makeSchema(ctx context.Context, db *sql.DB) error {
	there := func() (found bool, err error) {
		err = db.QueryRowContext(ctx, "select exists (select 1 from pg_namespace where nspname = $1)", p.schema).Scan(&found)
		return found, err
	}
	if found, err := there(); found || err != nil {
		return err
	}
	_, err := db.ExecContext(ctx, "create schema "+pgx.Identifier{p.schema}.Sanitize())
	if err == nil {
		return nil
	}
	if found, again := there(); !found || again != nil {
		return p.explainCreateSchema(err)
	}
	return nil // Another process created it first.
}

func (p *postgres) migrations() migrations {
	return migrations{database.DialectPostgres, "migrations/postgres", "bigint"}
}

// lockForWriting takes the write lock, and makes the server end the transaction after 30 s of silence. Otherwise a writer whose
// machine has died would keep the lock for hours. The TCP settings cover a death inside a statement, which does not count as
// idle. Servers before version 12 have no tcp_user_timeout.
const lockForWriting = `select set_config('lock_timeout', $1, true),
	set_config('idle_in_transaction_session_timeout', '30s', true),
	set_config('tcp_keepalives_idle', '10s', true),
	set_config('tcp_keepalives_interval', '5s', true),
	case when current_setting('tcp_user_timeout', true) is not null then set_config('tcp_user_timeout', '30s', true) end,
	pg_advisory_xact_lock(hashtext('delay-scheduler'), hashtext(current_schema()))`

// begin starts a write transaction under an advisory lock, so that there is one writer at a time, as in
// SQLite. Counts therefore cannot race, and there are no deadlocks.
func (p *postgres) begin(ctx context.Context, db *sql.DB, _ time.Duration) (*sql.Tx, error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	_, err = tx.ExecContext(ctx, lockForWriting, fmt.Sprintf("%dms", p.patience.Milliseconds()))
	if err != nil {
		_ = tx.Rollback() // Ignore this error: err says what went wrong.
		return nil, err
	}
	return tx, nil
}

// tune turns compilation off for the transaction. It takes the server 30 times as long as the queries for matches or for headings.
func (p *postgres) tune(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, "set local jit = off")
	return err
}

func (p *postgres) close() error { return nil }

// insert passes one array for each column, so that the same statement works for any number of rows.
func (p *postgres) insert(ctx context.Context, tx *sql.Tx, table string, columns []column, rows [][]any, rest string) error {
	if len(rows) == 0 {
		return nil
	}
	var list strings.Builder
	args := make([]any, len(columns))
	for i, c := range columns {
		if i > 0 {
			list.WriteByte(',')
		}
		switch c.kind {
		case numbers:
			args[i] = pick[int64](rows, i)
			fmt.Fprintf(&list, "$%d::bigint[]", i+1)
		case texts:
			args[i] = pick[string](rows, i)
			fmt.Fprintf(&list, "$%d::text[]", i+1)
		case blobs:
			bytes := make([][]byte, len(rows))
			for n, row := range rows {
				bytes[n], _ = row[i].([]byte)
			}
			args[i] = bytes
			fmt.Fprintf(&list, "$%d::bytea[]", i+1)
		}
	}
	_, err := tx.ExecContext(ctx, fmt.Sprintf("insert into %s (%s) select * from unnest(%s) %s", table, names(columns), list.String(), rest), args...)
	return err
}

// pick returns column i of the rows, with nil for NULL.
func pick[T any](rows [][]any, i int) []*T {
	values := make([]T, len(rows))
	there := make([]*T, len(rows))
	for n, row := range rows {
		if v, ok := row[i].(T); ok {
			values[n] = v
			there[n] = &values[n]
		}
	}
	return there
}

func (p *postgres) search(part string) (in func(text string) string, argument string) {
	return func(text string) string { return "strpos(lower(" + text + "), lower(?)) > 0" }, part
}

// within implements engine. OFFSET 0 keeps PostgreSQL's planner from merging the subquery into the outer query. After such a
// merge, the planner overestimates the matching rows and scans the whole table.
func (p *postgres) within(blocks string) string {
	return fmt.Sprintf("%s b cross join lateral (select * from incident where log = b.column1 and off >= b.column2 and off < b.column2 + %d offset 0) i where ",
		blocks, blockSize)
}
