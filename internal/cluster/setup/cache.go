package setup

import (
	"cmp"

	"delay-scheduler/config"
)

// cacheShare sets the payload cache's part of memory.budget.
const cacheShare = 8

// CacheBytes returns the disk space of the payload cache, and the memory that it takes from memory.budget. Both are 0 without one.
func CacheBytes(c *config.Config) (disk, memory int64) {
	if c.Memory.CacheDir == "" {
		return 0, 0
	}
	return int64(cmp.Or(c.Memory.CacheSize, config.Default().Memory.CacheSize)), int64(c.Memory.Budget) / cacheShare
}
