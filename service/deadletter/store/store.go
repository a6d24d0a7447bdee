package store

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/recordview/mask"
)

// Options configure a Store.
type Options struct {
	// URL is a PostgreSQL address (postgres://user@host/name) or the path of an SQLite file. A missing file is
	// created with its directory.
	URL string
	// CurrentURL, if not nil, is called before each new connection to PostgreSQL, so that credentials can be
	// rotated. A URL that does not connect, or names another database or schema, is logged and the last good
	// one is used.
	CurrentURL func() string
	// Now is the clock; nil: time.Now.
	Now func() time.Time
	// Patience is how long to wait for a lock that another process holds; 0: 30 s.
	Patience time.Duration
	// Hide matches the topics whose incidents are kept, but left out of queries, changes and new replays. It may be nil.
	Hide func(topic string) bool
	// Mask has the patterns by which added incidents are masked. An error that was stored without one of them is withheld.
	Mask []string
	// CacheMiB is the page cache of each connection to SQLite, which no memory limit of Go covers; 0: 8.
	CacheMiB int
}

// Store implements deadletter.Store.
type Store struct {
	db     *sql.DB
	engine engine
	now    func() time.Time
	log    *zap.Logger
	hide   func(topic string) bool
	mask   []string // the names of Options.Mask
	// turn is a semaphore of size one that queues this process's writers. Waiting in the database would be
	// unfair (SQLite) or cost a connection for each writer (PostgreSQL).
	turn  chan struct{}
	ended time.Time // when this process's last write ended; guarded by the semaphore Store.turn
	doubt atomic.Pointer[doubt]
	swept atomic.Int64 // when this process's last successful sweep began, in epoch ms
}

var _ deadletter.Store = (*Store)(nil)

// engine holds the differences between SQLite and PostgreSQL.
type engine interface {
	open(ctx context.Context) (*sql.DB, error)
	close() error // called after the sql.DB is closed
	migrations() migrations
	// seedQuery returns SQL that selects a number which identifies this database, or 0 if none is set yet. Store.ID
	// is a hash of that number.
	seedQuery() string
	// begin starts a transaction that excludes other writers until it ends. The parameter "free" is the time since
	// this process last wrote, so that begin can pause to give other processes a chance at the lock.
	begin(ctx context.Context, db *sql.DB, free time.Duration) (*sql.Tx, error)
	// tune prepares a transaction for its queries.
	tune(ctx context.Context, tx *sql.Tx) error
	insert(ctx context.Context, tx *sql.Tx, table string, columns []column, rows [][]any, rest string) error
	// search prepares a case-insensitive SQL search for a substring. It returns a function that builds the condition
	// for a given column, and the value to bind to that condition's placeholder.
	search(part string) (in func(text string) string, argument string)
	// within returns the SQL between FROM and a query's condition, for reading only certain offset ranges of incidents by primary
	// key. The incidents get the alias i. blocks is an SQL table with one row for each range of blockSize offsets: the row id of
	// the dead-letter partition, and the range's first offset.
	within(blocks string) string
	// among returns the condition that incident i is at one of the offsets, which are ascending, by the partition's row id, and
	// not empty. They may be a million, which as a list in SQL would cost hundreds of MiB. byKey is true if the database is to
	// look them up by primary key.
	among(ctx context.Context, t *txn, offsets map[int64][]int64) (c condition, byKey bool, err error)
	// explain rewrites a database error so that an operator can act on it. Transient errors match
	// deadletter.ErrUnavailable.
	explain(err error) error
}

// Open opens the database, creating it if needed, and migrates its schema.
func Open(ctx context.Context, o Options, log *zap.Logger) (*Store, error) {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Patience <= 0 {
		o.Patience = 30 * time.Second
	}
	if o.Hide == nil {
		o.Hide = func(string) bool { return false }
	}
	s := &Store{now: o.Now, hide: o.Hide, log: log.Named("store"), turn: make(chan struct{}, 1)}
	var err error
	if isPostgres(o.URL) {
		s.engine, err = newPostgres(o, s.log)
	} else {
		s.engine, err = newSQLite(o)
	}
	if err != nil {
		return nil, err
	}
	if s.db, err = s.engine.open(ctx); err != nil {
		return nil, s.explain(ctx, "open the incident store", err)
	}
	if err := s.migrate(ctx); err != nil {
		return nil, errors.Join(s.explain(ctx, "migrate the incident store", err), s.Close())
	}
	if err := s.addColumns(ctx); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.mask = mask.New(o.Mask).Names() // From now on each transaction reads a column that the migration adds.
	return s, nil
}

// Close implements deadletter.Store.
func (s *Store) Close() error {
	if err := errors.Join(s.db.Close(), s.engine.close()); err != nil {
		return fmt.Errorf("close the incident store: %w", err)
	}
	return nil
}

type txn struct {
	*sql.Tx
	engine engine
	now    time.Time // the calendar time
	// machineNow is the time for heartbeats, which a step of the test clock must not expire.
	machineNow time.Time
	hide       func(topic string) bool // see Options.Hide
	outdated   []int64                 // see outdatedMasks
}

// write runs f in a transaction that excludes all other writers. doing names the operation in errors.
func (s *Store) write(ctx context.Context, doing string, f func(t *txn) error) error {
	select {
	case s.turn <- struct{}{}:
		defer func() {
			s.ended = time.Now()
			<-s.turn
		}()
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", doing, ctx.Err())
	}
	tx, err := s.engine.begin(ctx, s.db, time.Since(s.ended))
	return s.run(ctx, doing, tx, err, f)
}

// read runs f in a read-only transaction that sees one snapshot of the database.
func (s *Store) read(ctx context.Context, doing string, f func(t *txn) error) error {
	tx, err := s.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	return s.run(ctx, doing, tx, err, f)
}

// run calls f in tx and commits. err is the error from starting tx; if it is not nil, run returns it without calling f.
func (s *Store) run(ctx context.Context, doing string, tx *sql.Tx, err error, f func(t *txn) error) error {
	if err != nil {
		return s.explain(ctx, doing, err)
	}
	now := s.now()
	t := &txn{Tx: tx, engine: s.engine, now: now.Add(wall.Offset()), machineNow: now, hide: s.hide}
	err = s.engine.tune(ctx, tx)
	if err == nil {
		t.outdated, err = outdatedMasks(ctx, t, s.mask)
	}
	if err == nil {
		err = f(t)
	}
	if err != nil {
		_ = tx.Rollback() // Ignore this error: err says what went wrong.
		return s.explain(ctx, doing, err)
	}
	if err := tx.Commit(); err != nil {
		return commitError{s.explain(ctx, doing, err)}
	}
	return nil
}

// explain prefixes an error with the operation that failed. It also rewrites database errors for operators.
func (s *Store) explain(ctx context.Context, doing string, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%s: %w", doing, ctx.Err())
	}
	for _, told := range []error{
		deadletter.ErrMoved, deadletter.ErrUnknown, deadletter.ErrAmbiguous, deadletter.ErrRunning,
		deadletter.ErrReplaced, deadletter.ErrRequest, errVersion,
	} {
		if errors.Is(err, told) {
			return fmt.Errorf("%s: %w", doing, err)
		}
	}
	return fmt.Errorf("%s: %w", doing, s.engine.explain(err))
}
