package alert

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// The values of the metric's outcome label.
const (
	outcomeSent    = "sent"    // the webhook accepted the alert
	outcomeLogged  = "logged"  // no webhook is configured
	outcomeRefused = "refused" // the webhook rejected the alert
	outcomeFailed  = "failed"  // the webhook was unavailable for too long
	outcomeDropped = "dropped" // the queue was full
)

type metrics struct{ alerts *prometheus.CounterVec }

func newMetrics(reg prometheus.Registerer) *metrics {
	m := &metrics{promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
		Name: "delay_scheduler_incident_alerts_total",
		Help: "Alerts about error groups, by outcome (sent, logged, refused, failed, dropped).",
	}, []string{"outcome"})}
	// Start every series at zero. Otherwise a series would first appear with the value 1, and rate() would miss that alert.
	for _, o := range []string{outcomeSent, outcomeLogged, outcomeRefused, outcomeFailed, outcomeDropped} {
		m.count(o, 0)
	}
	return m
}

func (m *metrics) count(outcome string, n int) { m.alerts.WithLabelValues(outcome).Add(float64(n)) }
