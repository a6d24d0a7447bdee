package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	_ "modernc.org/sqlite" // the driver: SQLite in Go, no C compiler needed

	"delay-scheduler/delay"
	"delay-scheduler/retry"
)

// payment is the value of a record. The producer assigns its id once, so redeliveries, retries and resent
// records all have the same id.
type payment struct {
	ID      string `json:"id"`
	Account string `json:"account"`
	Cents   int64  `json:"cents"`
}

const tables = `
CREATE TABLE IF NOT EXISTS payments (
	id      TEXT PRIMARY KEY, -- what makes it once
	account TEXT    NOT NULL,
	cents   INTEGER NOT NULL,
	state   TEXT    NOT NULL, -- due, charged, cancelled
	receipt TEXT    NOT NULL DEFAULT ''
);
CREATE TABLE IF NOT EXISTS accounts (
	name  TEXT PRIMARY KEY,
	cents INTEGER NOT NULL
);`

// The SQL statements that charge one payment. They run in this order, in one transaction.
const (
	claim  = `INSERT INTO payments (id, account, cents, state) VALUES (?, ?, ?, 'due') ON CONFLICT (id) DO NOTHING`
	look   = `SELECT account, cents, state FROM payments WHERE id = ?`
	settle = `UPDATE payments SET state = 'charged', receipt = ? WHERE id = ?`
	book   = `INSERT INTO accounts (name, cents) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET cents = cents + excluded.cents`
)

// ledger records the charged payments in SQLite.
type ledger struct {
	db       *sql.DB
	provider *provider
}

func openLedger(file string) (*ledger, error) {
	db, err := open(file, tables)
	if err != nil {
		return nil, err
	}
	p, err := openProvider(file + ".provider")
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &ledger{db, p}, nil
}

// open opens a SQLite database and creates its tables. The option _txlock makes each transaction take the write lock at its start,
// so that what the transaction reads stays valid until it commits.
func open(file, tables string) (*sql.DB, error) {
	db, err := sql.Open("sqlite", "file:"+file+"?_txlock=immediate&_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)")
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", file, err)
	}
	db.SetMaxOpenConns(1) // SQLite has one writer, so queue in the pool instead of on its lock.
	if _, err := db.ExecContext(context.Background(), tables); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", file, err), db.Close())
	}
	return db, nil
}

// close closes both databases. It ignores errors, because committed data is already in the files.
func (l *ledger) close() {
	_ = l.db.Close()
	_ = l.provider.db.Close()
}

// charge charges a payment unless it was charged before. After an error the ledger is unchanged, so the
// payment can be retried.
func (l *ledger) charge(ctx context.Context, p payment, _ *delay.Record) error {
	if p.ID == "" || p.Cents <= 0 {
		return retry.Permanent(fmt.Errorf("payment %q of %d cents cannot be charged", p.ID, p.Cents))
	}
	tx, err := l.db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // does nothing after the commit
	if due, err := isDue(ctx, tx, p); err != nil || !due {
		return err
	}
	// The payment's id is the provider's idempotency key. After a crash before the SQL commit, this call is repeated, and the
	// provider returns its first receipt instead of charging again.
	receipt, err := l.provider.charge(ctx, p.ID, p.Account, p.Cents)
	if err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, settle, receipt, p.ID); err != nil {
		return fmt.Errorf("settle %s: %w", p.ID, err)
	}
	if _, err := tx.ExecContext(ctx, book, p.Account, p.Cents); err != nil {
		return fmt.Errorf("book %s: %w", p.ID, err)
	}
	return tx.Commit()
}

// isDue inserts a payment's row if it is new, and reports whether the payment must still be charged. A
// concurrent call waits for this transaction, and then sees its result.
func isDue(ctx context.Context, tx *sql.Tx, p payment) (bool, error) {
	if _, err := tx.ExecContext(ctx, claim, p.ID, p.Account, p.Cents); err != nil {
		return false, fmt.Errorf("claim %s: %w", p.ID, err)
	}
	known := payment{ID: p.ID}
	state := ""
	if err := tx.QueryRowContext(ctx, look, p.ID).Scan(&known.Account, &known.Cents, &state); err != nil {
		return false, fmt.Errorf("look up %s: %w", p.ID, err)
	}
	if known != p {
		return false, retry.Permanent(fmt.Errorf("%+v has the id of another payment, %+v", p, known))
	}
	return state == "due", nil
}
