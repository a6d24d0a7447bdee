package setup

import (
	"cmp"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/scheduler"
)

// cacheShare sets the payload cache's part of memory.budget.
const cacheShare = 8

// Cache is what a process's payload cache may use. Only Off is set if the process has none.
type Cache struct {
	Dir    string
	Size   int64
	Memory int64  // its part of memory.budget
	Off    string // why memory.cache_dir cannot be used
}

// PayloadCache decides at the start whether the process has a payload cache.
func PayloadCache(c *config.Config, log *zap.Logger) Cache {
	m := &c.Memory
	if m.CacheDir == "" {
		return Cache{}
	}
	if err := scheduler.CheckCache(m.CacheDir); err != nil {
		log.Warn("the payload cache is off, so payloads are read from Kafka", zap.Error(err))
		return Cache{Off: "it is off until a restart: " + err.Error()}
	}
	return Cache{Dir: m.CacheDir, Size: int64(cmp.Or(m.CacheSize, config.Default().Memory.CacheSize)), Memory: int64(m.Budget) / cacheShare}
}
