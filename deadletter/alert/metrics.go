package alert

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// What became of alerts.
const (
	outcomeSent    = "sent"    // the webhook has it
	outcomeLogged  = "logged"  // there is no webhook
	outcomeRefused = "refused" // the webhook does not want it
	outcomeFailed  = "failed"  // the webhook was away for too long
	outcomeDropped = "dropped" // too many groups were waiting
)

// metrics count alerts. Without a registerer they count for nobody.
type metrics struct{ alerts *prometheus.CounterVec }

func newMetrics(reg prometheus.Registerer) *metrics {
	m := &metrics{promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
		Name: "delay_scheduler_incident_alerts_total",
		Help: "Alerts about error groups, by outcome (sent, logged, refused, failed, dropped).",
	}, []string{"outcome"})}
	// From zero: of a series that begins with its first failure, a rate never sees it.
	for _, o := range []string{outcomeSent, outcomeLogged, outcomeRefused, outcomeFailed, outcomeDropped} {
		m.count(o, 0)
	}
	return m
}

func (m *metrics) count(outcome string, n int) { m.alerts.WithLabelValues(outcome).Add(float64(n)) }
