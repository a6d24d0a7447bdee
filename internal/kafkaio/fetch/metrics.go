package fetch

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	requests       *prometheus.CounterVec
	records        prometheus.Counter
	refetched      prometheus.Counter
	refetchedBytes prometheus.Counter
	throttled      prometheus.Counter
	failures       *prometheus.CounterVec
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	m := &metrics{
		requests: f.NewCounterVec(prometheus.CounterOpts{
			Name: "delay_scheduler_fetch_requests_total",
			Help: "Fetch requests by kind: long poll (tail), catching up (quick) or refetch of evicted payloads (past).",
		}, []string{"poll"}),
		records: f.NewCounter(prometheus.CounterOpts{
			Name: "delay_scheduler_fetch_records_total",
			Help: "Records read from sources.",
		}),
		refetched: f.NewCounter(prometheus.CounterOpts{
			Name: "delay_scheduler_recall_read_records_total",
			Help: "Records scanned to refetch evicted payloads. Divide by delay_scheduler_payloads_read_back_total for the read amplification.",
		}),
		refetchedBytes: f.NewCounter(prometheus.CounterOpts{
			Name: "delay_scheduler_recall_read_bytes_total",
			Help: "Bytes of record batches that brokers sent to refetch evicted payloads.",
		}),
		throttled: f.NewCounter(prometheus.CounterOpts{
			Name: "delay_scheduler_fetch_throttle_seconds_total",
			Help: "Time for which brokers throttled fetch requests because of a quota, summed over brokers.",
		}),
		failures: f.NewCounterVec(prometheus.CounterOpts{
			Name: "delay_scheduler_fetch_failures_total",
			Help: "Failed attempts to read a partition, by cause (connection, leader, missing, refused, undecodable).",
		}, []string{"cause"}),
	}
	// Start the series at zero, or rate() misses the first increment.
	for _, poll := range []string{"tail", "quick", "past"} {
		m.requests.WithLabelValues(poll)
	}
	for _, cause := range failureCauses {
		m.failures.WithLabelValues(cause)
	}
	return m
}
