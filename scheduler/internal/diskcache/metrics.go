package diskcache

import "github.com/prometheus/client_golang/prometheus"

// The values of the label "operation".
const (
	opRead  = "read"
	opWrite = "write"
)

type metrics struct {
	hits, misses, read, written prometheus.Counter
	errors                      *prometheus.CounterVec
}

func newMetrics(c *Cache, reg prometheus.Registerer) metrics {
	opts := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: "delay_scheduler", Name: name, Help: help}
	}
	m := metrics{
		hits:    prometheus.NewCounter(opts("cache_hits_total", "Payloads read from the payload cache.")),
		misses:  prometheus.NewCounter(opts("cache_misses_total", "Payloads that belong in the payload cache and had to be read from Kafka.")),
		read:    prometheus.NewCounter(opts("cache_read_bytes_total", "Bytes read from the payload cache's file.")),
		written: prometheus.NewCounter(opts("cache_written_bytes_total", "Bytes written to the payload cache's file.")),
		errors:  prometheus.NewCounterVec(opts("cache_errors_total", "Reads and writes of the payload cache that failed, timed out or found damaged data."), []string{"operation"}),
	}
	m.errors.WithLabelValues(opRead)
	m.errors.WithLabelValues(opWrite)
	if reg == nil {
		return m
	}
	used := prometheus.NewGaugeFunc(prometheus.GaugeOpts(opts("cache_used_bytes", "Bytes of memory.cache_size in use.")),
		func() float64 { return float64(c.Used()) })
	limit := prometheus.NewGauge(prometheus.GaugeOpts(opts("cache_limit_bytes", "memory.cache_size.")))
	limit.Set(float64(c.cfg.Size))
	reg.MustRegister(m.hits, m.misses, m.read, m.written, m.errors, used, limit)
	return m
}
