package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strconv"

	"delay-scheduler/retry"
)

// provider simulates a payment provider. A repeated request with the same idempotency key returns the same
// receipt and charges nothing. It has its own database, which does not roll back with the ledger.
type provider struct {
	db      *sql.DB
	crashAt int // number of the charge at which to crash, from SIMULATE_CRASH; 0: never
	charges int // charges made by this process
}

const providerTables = `
CREATE TABLE IF NOT EXISTS charges (
	number INTEGER PRIMARY KEY,
	key    TEXT    NOT NULL UNIQUE,
	cents  INTEGER NOT NULL,
	asked  INTEGER NOT NULL DEFAULT 1
);`

const take = `INSERT INTO charges (key, cents) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET asked = asked + 1 RETURNING number`

// poor is the account whose charges are declined.
const poor = "nobody"

var errDeclined = errors.New("the provider declines the payment")

func openProvider(file string) (*provider, error) {
	crashAt, err := strconv.Atoi(os.Getenv("SIMULATE_CRASH"))
	if err != nil && os.Getenv("SIMULATE_CRASH") != "" {
		return nil, fmt.Errorf("SIMULATE_CRASH: %w", err)
	}
	db, err := open(file, providerTables)
	return &provider{db: db, crashAt: crashAt}, err
}

// charge returns a receipt. A declined payment is a permanent error; other errors may be retried.
func (p *provider) charge(ctx context.Context, key, account string, cents int64) (receipt string, err error) {
	if account == poor {
		return "", retry.Permanent(errDeclined)
	}
	var number int
	if err := p.db.QueryRowContext(ctx, take, key, cents).Scan(&number); err != nil {
		return "", fmt.Errorf("ask the provider: %w", err)
	}
	p.crash()
	return fmt.Sprintf("receipt-%d", number), nil
}

// crash kills the process at the n-th charge, where n is the environment variable SIMULATE_CRASH. That simulates a crash after the
// provider has charged and before the ledger has recorded the charge.
func (p *provider) crash() {
	p.charges++
	if p.charges != p.crashAt {
		return
	}
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		_ = self.Kill()
	}
	select {} // Wait for the signal to take effect.
}
