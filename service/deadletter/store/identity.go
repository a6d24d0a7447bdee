package store

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"math/rand/v2"
)

// ID returns a short id of this incident store. It is the same for all processes that share the database, and for a copy of the
// database. It needs no schema migration, which would prevent a rollback.
func (s *Store) ID(ctx context.Context) (string, error) {
	var seed int64
	read := func(t *txn) error { return one(ctx, t, sqlf(s.engine.seedQuery()), &seed) }
	err := s.read(ctx, "look up the id of the incident store", read)
	if err == nil && seed == 0 { // The id is a hash of seed, and an SQLite database has no seed at first.
		err = s.write(ctx, "give the incident store an id", func(t *txn) error {
			if err := read(t); err != nil || seed != 0 {
				return err // Another process may have stored a seed in the meantime.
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

// seedQuery implements engine. The number that identifies the database is user_version, a field that SQLite reserves for the
// application in the file's header.
func (f *sqliteFile) seedQuery() string { return "pragma user_version" }

// seedQuery implements engine. The number that identifies the database is the time of its first schema migration, in
// microseconds.
func (p *postgres) seedQuery() string {
	return "select cast(extract(epoch from min(tstamp)) * 1000000 as bigint) from version"
}
