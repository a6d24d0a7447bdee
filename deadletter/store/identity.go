package store

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"math/rand/v2"
)

// ID returns a short text that tells this store from others. It is the same for all processes that share the
// database, and for a copy of it. It needs no table, so earlier releases can still open the store.
func (s *Store) ID(ctx context.Context) (string, error) {
	var seed int64
	read := func(t *txn) error { return one(ctx, t, sqlf(s.engine.seedQuery()), &seed) }
	err := s.read(ctx, "look up the id of the incident store", read)
	if err == nil && seed == 0 { // Only an SQLite file starts without a seed.
		err = s.write(ctx, "give the incident store an id", func(t *txn) error {
			if err := read(t); err != nil || seed != 0 {
				return err // Another process may have been first.
			}
			seed = 1 + rand.Int64N(math.MaxInt32)
			_, err := t.ExecContext(ctx, fmt.Sprintf("pragma user_version = %d", seed))
			return err
		})
	}
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(fmt.Append(nil, seed))
	return fmt.Sprintf("%x", sum[:5]), nil
}

// seedQuery implements engine. The number is in the file's header, where SQLite keeps it for the application.
func (f *sqliteFile) seedQuery() string { return "pragma user_version" }

// seedQuery implements engine. The number is the microsecond of the first migration.
func (p *postgres) seedQuery() string {
	return "select cast(extract(epoch from min(tstamp)) * 1000000 as bigint) from version"
}
