package store

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"delay-scheduler/internal/base/wall"
)

//go:embed migrations
var files embed.FS

type migrations struct {
	dialect database.Dialect
	folder  string
	int64   string // the SQL type
}

// errVersion means that the database has a newer schema than this program supports.
var errVersion = errors.New("was made by a newer version of this program")

// migrate applies the missing migrations. If two processes do so at once, one fails to record the version,
// rolls back and checks the version again.
func (s *Store) migrate(ctx context.Context) error {
	m := s.engine.migrations()
	steps, err := fs.Sub(files, m.folder)
	if err != nil {
		return err
	}
	notes, err := database.NewStore(m.dialect, "version")
	if err != nil {
		return err
	}
	p, err := goose.NewProvider(database.DialectCustom, s.db, steps, goose.WithStore(&versions{Store: notes, birth: s.now().Add(wall.Offset())}))
	if err != nil {
		return err
	}
	for last := int64(-1); ; {
		have, want, err := p.GetVersions(ctx)
		if err != nil {
			return err
		}
		if have > want {
			return fmt.Errorf("the incident store %w: its schema version is %d, and this program supports %d", errVersion, have, want)
		}
		if have == want {
			return nil
		}
		if _, err := p.Up(ctx); err != nil && have == last {
			return err // The version has not advanced since the last try, so no other process is migrating.
		}
		last = have
	}
}

// addColumns adds the columns of mask.go if they are missing. They have no schema version, because 1.1.0 refuses a newer one,
// which would prevent a rollback. It ignores them, and they allow null.
func (s *Store) addColumns(ctx context.Context) error {
	const doing = "migrate the incident store"
	for _, c := range []struct{ table, name, kind string }{
		{"version", "masks", "text"},
		{"incident", "mask", "integer"},
		{"cause", "heading_log", "integer"},
		{"cause", "heading_off", s.engine.migrations().int64},
	} {
		run := func(statement string) func(*txn) error {
			return func(t *txn) error {
				_, err := do(ctx, t, sqlf(statement))
				return err
			}
		}
		exists := func() bool { return s.read(ctx, doing, run("select "+c.name+" from "+c.table+" where 1 = 0")) == nil }
		if exists() {
			continue
		}
		// One table in a transaction cannot deadlock with the queries of a running process.
		err := s.write(ctx, doing, run("alter table "+c.table+" add column "+c.name+" "+c.kind))
		if err != nil && !exists() { // Otherwise another process has added it first.
			return err
		}
	}
	return nil
}

// versions wraps the table in which goose, the migration library, records schema versions. The wrapper makes it an
// error to record a version twice, and runs every read in a transaction.
type versions struct {
	database.Store
	birth   time.Time // see selectBirth
	readErr error     // of the last GetMigration
}

// CreateVersionTable implements database.Store.
func (v *versions) CreateVersionTable(ctx context.Context, db database.DBTxConn) error {
	// goose takes any failed read for a missing table, which would hide the cause, such as a missing grant.
	if e, ok := errors.AsType[*pgconn.PgError](v.readErr); ok && e.Code != undefinedTable {
		return v.readErr
	}
	if err := v.Store.CreateVersionTable(ctx, db); err != nil {
		return err
	}
	if _, err := db.ExecContext(ctx, "create unique index version_once on version (version_id)"); err != nil {
		return err
	}
	return v.Insert(ctx, db, database.InsertRequest{Version: -millis(v.birth)})
}

// GetMigration implements database.Store.
func (v *versions) GetMigration(ctx context.Context, db database.DBTxConn, version int64) (*database.GetMigrationResult, error) {
	found, err := inTransaction(ctx, db, func(tx database.DBTxConn) (*database.GetMigrationResult, error) {
		return v.Store.GetMigration(ctx, tx, version)
	})
	v.readErr = err
	return found, err
}

// GetLatestVersion implements database.Store.
func (v *versions) GetLatestVersion(ctx context.Context, db database.DBTxConn) (int64, error) {
	return inTransaction(ctx, db, func(tx database.DBTxConn) (int64, error) { return v.Store.GetLatestVersion(ctx, tx) })
}

// ListMigrations implements database.Store.
func (v *versions) ListMigrations(ctx context.Context, db database.DBTxConn) ([]*database.ListMigrationsResult, error) {
	return inTransaction(ctx, db, func(tx database.DBTxConn) ([]*database.ListMigrationsResult, error) {
		return v.Store.ListMigrations(ctx, tx)
	})
}

// inTransaction calls read in a transaction, and starts one if db is a plain connection. A transaction is needed
// because, behind a connection pooler, PostgreSQL's search_path is set only inside transactions.
func inTransaction[T any](ctx context.Context, db database.DBTxConn, read func(database.DBTxConn) (T, error)) (none T, err error) {
	conn, bare := db.(*sql.Conn)
	if !bare {
		return read(db)
	}
	tx, err := conn.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
	if err != nil {
		return none, err
	}
	defer func() { _ = tx.Rollback() }() // Nothing was written.
	return read(tx)
}
