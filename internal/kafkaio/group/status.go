package group

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Status is the state of a group membership.
type Status struct {
	Joined     bool // the member is in a generation, and the coordinator responds
	Member     string
	Generation int32
	Since      time.Time // when Joined or Generation changed
	LastError  string    // the current failure, if any
	Claims     int       // number of assigned partitions
	Idle       bool      // the member stays out of the group because no topic matches
}

type statusTracker struct {
	session      time.Duration
	lastResponse func() time.Time // when the coordinator last answered

	mu      sync.Mutex // guards the fields below
	current Status     // the status, except for LastError
	broker  error      // why brokers are unreachable
	group   error      // why we are not in the group
}

func (b *statusTracker) get() Status {
	heard := b.lastResponse()
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.current
	if err := cmp.Or(b.group, b.broker); err != nil {
		s.LastError = err.Error()
		s.Idle = errors.Is(err, errNoTopic)
	}
	if s.Joined && time.Since(heard) > b.session {
		s.Joined = false
		s.Since = heard.Add(b.session)
		s.LastError = cmp.Or(s.LastError, "the group coordinator does not answer")
	}
	return s
}

func (b *statusTracker) setBrokerError(err error) (was error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	was = b.broker
	b.broker = err
	return was
}

// setJoinError records why the member is not in the group, and reports whether the error is new.
func (b *statusTracker) setJoinError(err error) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	isNew := b.group == nil || b.group.Error() != err.Error()
	b.group = err
	return isNew
}

func (b *statusTracker) joined(s *Session, claims int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.current = Status{Joined: true, Member: s.Member, Generation: s.Generation, Since: time.Now(), Claims: claims}
	b.group = nil
	b.broker = nil
}

func (b *statusTracker) released(cause error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.current.Joined = false
	b.current.Since = time.Now()
	b.current.Claims = 0
	b.group = cause
}

func (b *statusTracker) left(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.current = Status{Since: time.Now()}
	if err != nil {
		b.group = err
	}
}

type metrics struct {
	generations    prometheus.Counter
	evictions      prometheus.Counter
	claims         prometheus.Gauge
	commitRequests prometheus.Counter
	commitSeconds  prometheus.Histogram
}

func newMetrics(reg prometheus.Registerer) *metrics {
	const namespace = "delay_scheduler"
	f := promauto.With(reg)
	return &metrics{
		generations: f.NewCounter(prometheus.CounterOpts{
			Namespace: namespace, Name: "group_generations_total", Help: "Generations of the consumer group that were joined.",
		}),
		evictions: f.NewCounter(prometheus.CounterOpts{
			Namespace: namespace, Name: "group_evictions_total", Help: "Silent members that this process has removed from the consumer group.",
		}),
		claims: f.NewGauge(prometheus.GaugeOpts{
			Namespace: namespace, Name: "group_claims", Help: "Partitions that the consumer group has given to this process.",
		}),
		commitRequests: f.NewCounter(prometheus.CounterOpts{
			Namespace: namespace, Name: "commit_requests_total", Help: "Requests that were sent to store offsets.",
		}),
		commitSeconds: f.NewHistogram(prometheus.HistogramOpts{
			Namespace: namespace, Name: "commit_seconds", Help: "Time until the offsets of a request were stored.",
			Buckets: []float64{.001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5},
		}),
	}
}

func (m *metrics) joined(claims int) {
	m.generations.Inc()
	m.claims.Set(float64(claims))
}
