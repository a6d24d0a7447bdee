package store

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"github.com/pressly/goose/v3/database"
	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/deadletter"
)

// applicationID marks the store's SQLite files, so that it never writes to another program's. It is "dead" in ASCII.
const applicationID = 0x64656164

// sqliteFile is the engine for an SQLite file. One process writes at a time, and the others wait.
type sqliteFile struct {
	path     string
	patience time.Duration
	cacheMiB int
	writer   *sql.DB // the single connection for all writes
}

func newSQLite(o Options) (*sqliteFile, error) {
	if o.URL == "" {
		return nil, errors.New("the incident store has no path")
	}
	if scheme, _, found := strings.Cut(o.URL, "://"); found {
		return nil, fmt.Errorf("the incident store must be a file path or a postgres:// URL, not %s://", scheme)
	}
	return &sqliteFile{path: o.URL, patience: o.Patience, cacheMiB: cmp.Or(o.CacheMiB, 8)}, nil
}

func (f *sqliteFile) open(ctx context.Context) (*sql.DB, error) {
	if err := f.create(); err != nil {
		return nil, err
	}
	db, err := sql.Open("sqlite", f.source(f.patience))
	if err != nil {
		return nil, err
	}
	// Readers do not block each other, but each has its own page cache, so keep them few.
	db.SetMaxOpenConns(4)
	if f.writer, err = sql.Open("sqlite", f.source(writerBusyTimeout)); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	f.writer.SetMaxOpenConns(1)
	if err := f.claimWithRetry(ctx, db); err != nil {
		return nil, errors.Join(err, db.Close(), f.writer.Close())
	}
	f.placeTempFiles(ctx, db)
	return db, nil
}

// placeTempFiles makes SQLite write its temporary files beside the database. The container image has no other writable
// directory. On other hosts /tmp may be in memory, and a change to millions of incidents would fill it.
//
// The setting applies to the whole process. An error, as from a read-only directory, is ignored: SQLite then tries
// SQLITE_TMPDIR, TMPDIR and /tmp.
func (f *sqliteFile) placeTempFiles(ctx context.Context, db *sql.DB) {
	if dir, err := filepath.Abs(filepath.Dir(f.path)); err == nil {
		_, _ = db.ExecContext(ctx, "pragma temp_store_directory = '"+strings.ReplaceAll(dir, "'", "''")+"'")
	}
}

// claimWithRetry marks the SQLite file as this program's, retrying while other processes open the same new file. SQLite's busy
// timeout does not cover this: enabling the write-ahead log upgrades a read lock, which fails at once if the file is busy.
func (f *sqliteFile) claimWithRetry(ctx context.Context, db *sql.DB) error {
	for began := time.Now(); ; {
		err := f.claim(ctx, db)
		if !isBusy(err) || time.Since(began) > f.patience {
			return err
		}
		if !wait.Sleep(ctx, writerPause) {
			return ctx.Err()
		}
	}
}

func (f *sqliteFile) close() error { return f.writer.Close() }

// create creates the file and its directory if needed. Only the owner may read the file, because it holds
// record keys and error messages.
func (f *sqliteFile) create() error {
	if err := os.MkdirAll(filepath.Dir(f.path), 0o750); err != nil {
		return fmt.Errorf("make the directory of the incident store: %w", err)
	}
	file, err := os.OpenFile(f.path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return fmt.Errorf("open the incident store for writing: %w", err)
	}
	return file.Close()
}

func (f *sqliteFile) source(patience time.Duration) string {
	cacheSize := fmt.Sprintf("cache_size(-%d)", f.cacheMiB<<10) // a negative size is in KiB
	o := url.Values{
		// Take the write lock at BEGIN. A transaction that upgrades from reading cannot wait for the lock.
		"_txlock": {"immediate"},
		"_pragma": {
			fmt.Sprintf("busy_timeout(%d)", patience.Milliseconds()),
			"journal_mode(wal)",
			// A replay's progress must survive a power cut, or its records could be sent again.
			"synchronous(full)",
			"secure_delete(on)", // overwrite deleted keys and messages
			cacheSize,
			"wal_autocheckpoint(4000)", // in database pages
			"journal_size_limit(67108864)",
		},
	}
	return (&url.URL{Scheme: "file", Opaque: (&url.URL{Path: f.path}).EscapedPath(), RawQuery: o.Encode()}).String()
}

// claim marks an empty file with applicationID, and refuses another program's file. It takes the write lock
// only if the file is not yet marked.
func (f *sqliteFile) claim(ctx context.Context, db *sql.DB) error {
	var id, tables int
	if err := db.QueryRowContext(ctx, "pragma application_id").Scan(&id); err != nil || id == applicationID {
		return err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // Does nothing after Commit.
	if err := tx.QueryRowContext(ctx, "pragma application_id").Scan(&id); err != nil {
		return err
	}
	if id == applicationID {
		return nil
	}
	if err := tx.QueryRowContext(ctx, "select count(*) from sqlite_master").Scan(&tables); err != nil {
		return err
	}
	if id != 0 || tables != 0 {
		return fmt.Errorf("%s: %w", f.path, errForeign)
	}
	if _, err := tx.ExecContext(ctx, fmt.Sprintf("pragma application_id = %d", applicationID)); err != nil {
		return err
	}
	return tx.Commit()
}

var errForeign = errors.New("is a database of another program: name another file for the incident store")

func (f *sqliteFile) migrations() migrations {
	return migrations{database.DialectSQLite3, "migrations/sqlite", "integer"}
}

const (
	// writerBusyTimeout is how long SQLite waits for the write lock in one attempt to start a transaction. It is short because
	// SQLite polls less and less often during a wait, and would miss the brief gaps between another process's transactions.
	writerBusyTimeout = 40 * time.Millisecond
	// writerPause is the minimum gap between two writes of this process, so that other processes can take the write lock.
	writerPause = 3 * time.Millisecond
)

func (f *sqliteFile) begin(ctx context.Context, _ *sql.DB, free time.Duration) (*sql.Tx, error) {
	if free < writerPause && !wait.Sleep(ctx, writerPause-free) {
		return nil, ctx.Err()
	}
	for began := time.Now(); ; {
		tx, err := f.writer.BeginTx(ctx, nil)
		if !isBusy(err) || time.Since(began) > f.patience {
			return tx, err
		}
	}
}

func (f *sqliteFile) tune(context.Context, *sql.Tx) error { return nil }

func isBusy(err error) bool {
	e, ok := errors.AsType[*sqlite.Error](err)
	return ok && e.Code()&0xff == sqlite3.SQLITE_BUSY
}

// insertRows is how many rows one INSERT has. More rows are no faster.
const insertRows = 16

func (f *sqliteFile) insert(ctx context.Context, tx *sql.Tx, table string, columns []column, rows [][]any, rest string) error {
	// Detach ctx, or the driver would start a goroutine per statement to watch it. Cancelling ctx still ends the transaction.
	ctx = context.WithoutCancel(ctx)
	for len(rows) > 0 {
		n := insertRows
		if len(rows) < n {
			n = 1
		}
		left, err := f.insertBy(ctx, tx, table, columns, rows, n, rest)
		if err != nil {
			return err
		}
		rows = left
	}
	return nil
}

// insertBy inserts the rows in batches of exactly n, and returns the rows that are left over.
func (f *sqliteFile) insertBy(ctx context.Context, tx *sql.Tx, table string, columns []column, rows [][]any, n int, rest string) ([][]any, error) {
	row := "(?" + strings.Repeat(",?", len(columns)-1) + ")"
	statement, err := tx.PrepareContext(ctx, "insert into "+table+" ("+names(columns)+") values "+row+strings.Repeat(","+row, n-1)+" "+rest)
	if err != nil {
		return nil, err
	}
	defer func() { _ = statement.Close() }() // A failed close loses no data.
	args := make([]any, 0, n*len(columns))
	for ; len(rows) >= n; rows = rows[n:] {
		args = args[:0]
		for _, row := range rows[:n] {
			args = append(args, row...)
		}
		if _, err := statement.ExecContext(ctx, args...); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// search implements engine. It uses LIKE, which is fast, for short ASCII text. Other text needs a Go function,
// because LIKE ignores case only for ASCII and limits the pattern's length.
func (f *sqliteFile) search(part string) (in func(text string) string, argument string) {
	if len(part) < 1000 && strings.IndexFunc(part, func(r rune) bool { return r > unicode.MaxASCII }) < 0 {
		escaped := strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`).Replace(part)
		return func(text string) string { return text + ` like ? escape '\'` }, "%" + escaped + "%"
	}
	return func(text string) string { return "dead_letter_has(" + text + ", ?)" }, part
}

// within implements engine: it returns SQL that reads only the incidents in the given offset ranges. It uses a cross join,
// because SQLite never reorders one, and so looks up each range by primary key.
func (f *sqliteFile) within(blocks string) string {
	return fmt.Sprintf("%s b cross join incident i where i.log = b.column1 and i.off >= b.column2 and i.off < b.column2 + %d and ", blocks, blockSize)
}

// among implements engine.
func (f *sqliteFile) among(_ context.Context, _ *txn, offsets map[int64][]int64) (c condition, byKey bool, err error) {
	text, err := json.Marshal(offsets)
	return func(q *query) {
		q.add("(i.log, i.off) in (select cast(p.key as integer), o.value + 0 from json_each(?) p cross join json_each(p.value) o)", string(text))
	}, true, err
}

func init() {
	sqlite.MustRegisterDeterministicScalarFunction("dead_letter_has", 2, func(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
		text, _ := args[0].(string)
		part, _ := args[1].(string)
		return strings.Contains(strings.ToLower(text), strings.ToLower(part)), nil
	})
}

func (f *sqliteFile) explain(err error) error {
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, errForeign) {
		return err
	}
	var e *sqlite.Error
	if !errors.As(err, &e) {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	switch e.Code() & 0xff {
	case sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED:
		return fmt.Errorf("%w: another process has kept %s locked for %v", deadletter.ErrUnavailable, f.path, f.patience)
	case sqlite3.SQLITE_FULL:
		return fmt.Errorf("%w: no disk space left for %s", deadletter.ErrUnavailable, f.path)
	case sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_NOMEM, sqlite3.SQLITE_PROTOCOL:
		return fmt.Errorf("%w: %s: %w", deadletter.ErrUnavailable, f.path, err)
	case sqlite3.SQLITE_READONLY, sqlite3.SQLITE_PERM:
		return fmt.Errorf("%s and its directory must be writable by this user: %w", f.path, err)
	case sqlite3.SQLITE_NOTADB:
		return fmt.Errorf("%s is not an SQLite database: name another file for the incident store", f.path)
	case sqlite3.SQLITE_CORRUPT:
		return fmt.Errorf("%s is damaged: restore a backup, or move it away to rebuild the store from the dead-letter topics: %w", f.path, err)
	}
	return fmt.Errorf("%s: %w", f.path, err)
}
