package produce

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics are the producer's metrics. They have no topic label, because clients choose the target topics.
type metrics struct {
	requests     prometheus.Counter
	requestTime  prometheus.Histogram
	batchBytes   prometheus.Histogram
	records      prometheus.Counter
	retries      prometheus.Counter
	splits       prometheus.Counter
	returned     prometheus.Counter
	resequenced  prometheus.Counter
	duplicates   prometheus.Counter
	isolated     prometheus.Counter
	inFlight     prometheus.Gauge
	connections  prometheus.Gauge
	disconnected prometheus.Counter
	throttled    prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return f.NewCounter(prometheus.CounterOpts{Name: "delay_scheduler_produce_" + name, Help: help})
	}
	gauge := func(name, help string) prometheus.Gauge {
		return f.NewGauge(prometheus.GaugeOpts{Name: "delay_scheduler_produce_" + name, Help: help})
	}
	return &metrics{
		requests: counter("requests_total", "Produce requests sent."),
		requestTime: f.NewHistogram(prometheus.HistogramOpts{
			Name:    "delay_scheduler_produce_request_seconds",
			Help:    "Time from queueing a produce request on its connection to its response.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 15), // 1 ms to 16 s
		}),
		batchBytes: f.NewHistogram(prometheus.HistogramOpts{
			Name:    "delay_scheduler_produce_batch_bytes",
			Help:    "Size of a batch before compression.",
			Buckets: prometheus.ExponentialBuckets(256, 4, 8), // 256 B to 4 MiB
		}),
		records:      counter("records_total", "Records acknowledged by all in-sync replicas."),
		retries:      counter("retries_total", "Batches sent again."),
		splits:       counter("splits_total", "Batches split because the broker rejected a record or the batch size."),
		returned:     counter("given_back_total", "Records returned unwritten because their target was failing."),
		resequenced:  counter("sequence_resets_total", "Batches sent again under a new producer identity, because the broker did not know the old one."),
		duplicates:   counter("possible_duplicates_total", "Records sent again under a new producer identity although an earlier attempt may have been written."),
		isolated:     counter("isolations_total", "Times that requests were moved to other connections because one was slow."),
		inFlight:     gauge("in_flight_bytes", "Bytes of records accepted by the producer and not yet acknowledged."),
		connections:  gauge("connections", "Connections for produce requests."),
		disconnected: counter("disconnects_total", "Connections for produce requests that broke."),
		throttled:    counter("throttle_seconds_total", "Time for which brokers throttled produce requests because of a quota, summed over brokers."),
	}
}

type txnMetrics struct {
	committed prometheus.Counter
	aborted   prometheus.Counter
	seconds   prometheus.Histogram
}

func newTxnMetrics(reg prometheus.Registerer) *txnMetrics {
	f := promauto.With(reg)
	ended := f.NewCounterVec(prometheus.CounterOpts{
		Name: "delay_scheduler_transactions_total",
		Help: "Transactions by how they ended: committed or aborted.",
	}, []string{"end"})
	return &txnMetrics{
		committed: ended.WithLabelValues("committed"),
		aborted:   ended.WithLabelValues("aborted"),
		seconds: f.NewHistogram(prometheus.HistogramOpts{
			Name:    "delay_scheduler_transaction_seconds",
			Help:    "Time from the start of a transaction until its commit was confirmed.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 15), // 1 ms to 16 s
		}),
	}
}
