package dlqservice

import (
	"errors"
	"os"

	"delay-scheduler/config"
)

// HasStore reports whether the configuration names a PostgreSQL store, or its SQLite file may exist.
func HasStore(c *config.Config) bool {
	path := sqlitePath(c)
	if path == "" {
		return true
	}
	_, err := os.Stat(path)
	return !errors.Is(err, os.ErrNotExist)
}
