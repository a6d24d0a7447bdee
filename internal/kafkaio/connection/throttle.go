package connection

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio"
)

const (
	// throttleReportAfter is how long a broker must have throttled a client, in total, before that is reported as a problem.
	// Less throttling only makes a few records slightly late.
	throttleReportAfter = time.Second
	// throttleEndsAfter is how long a broker must go without throttling before it is no longer reported as throttling. It is
	// about the length of the window over which brokers measure a client's rate.
	throttleEndsAfter = 10 * time.Second

	// requestQuota is the quota that applies to every request.
	requestQuota = "request_percentage"
)

// Throttling counts and reports the time for which brokers hold back one client because of a
// quota (KIP-219). It is safe for concurrent use.
type Throttling struct {
	clientID string
	quota    string
	seconds  prometheus.Counter
	log      *zap.Logger

	mu      sync.Mutex           // guards brokers
	brokers map[string]*throttle // by address
}

// throttle is the current period in which one broker throttles this client: when it ends, and the total throttle time.
type throttle struct {
	until time.Time
	total time.Duration
}

func (t *throttle) ended(now time.Time) bool { return now.Sub(t.until) >= throttleEndsAfter }

func (t *throttle) reported(now time.Time) bool {
	return t != nil && t.total >= throttleReportAfter && !t.ended(now)
}

// NewThrottling returns a Throttling for one client. quota names the byte-rate quota that applies to the
// client, or is requestQuota. seconds may be nil.
func NewThrottling(clientID, quota string, seconds prometheus.Counter, log *zap.Logger) *Throttling {
	return &Throttling{clientID: clientID, quota: quota, seconds: seconds, log: log, brokers: map[string]*throttle{}}
}

// Observe records the throttle time of a response. If a broker's throttle periods overlap, the overlap is counted once.
func (t *Throttling) Observe(addr string, d time.Duration, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.brokers, func(_ string, b *throttle) bool { return b.ended(now) })
	b := t.brokers[addr]
	if b == nil {
		b = &throttle{until: now}
		t.brokers[addr] = b
	}
	added := min(d, now.Add(d).Sub(b.until))
	if added <= 0 {
		return
	}
	known := b.reported(now)
	b.until = now.Add(d)
	b.total += added
	if t.seconds != nil {
		t.seconds.Add(added.Seconds())
	}
	if !known && b.reported(now) {
		t.log.Warn(t.Explanation(), zap.String("broker", addr), zap.Duration("throttle", d))
	}
}

// Explanation returns a message that advises which quotas to raise.
func (t *Throttling) Explanation() string { return explainQuota(t.quota, t.clientID) }

func explainQuota(quota, clientID string) string {
	if quota != requestQuota { // Brokers do not say which was exceeded.
		quota += " (or " + requestQuota + ")"
	}
	return fmt.Sprintf("throttled by a broker quota: raise %s for the Kafka user or the client id %s", quota, clientID)
}

// Reported reports whether the broker at addr is throttling the client now, and has done so for at least a second in total.
func (t *Throttling) Reported(addr string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.brokers[addr].reported(now)
}

// Troubles lists the brokers that have throttled the client for a second or more, and have not
// yet stopped.
func (t *Throttling) Troubles(now time.Time) []kafkaio.Trouble {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []kafkaio.Trouble
	for _, addr := range slices.Sorted(maps.Keys(t.brokers)) {
		if b := t.brokers[addr]; b.reported(now) {
			all = append(all, kafkaio.Trouble{
				Reason: kafkaio.DegradedQuota, Subject: t.clientID + " at " + addr,
				Detail: fmt.Sprintf("%s; records may be late (throttle time so far: %v)", t.Explanation(), b.total.Round(time.Second)),
			})
		}
	}
	return all
}

// throttleOf returns a response's throttle time. sarama has no exported method for it, and two names and types for the field.
func throttleOf(response any) time.Duration {
	fields := reflect.Indirect(reflect.ValueOf(response))
	if fields.Kind() != reflect.Struct {
		return 0
	}
	field := fields.FieldByName("ThrottleTime")
	if !field.IsValid() {
		field = fields.FieldByName("ThrottleTimeMs")
	}
	if field.Kind() == reflect.Int32 {
		return time.Duration(field.Int()) * time.Millisecond
	}
	if field.Kind() == reflect.Int64 {
		return time.Duration(field.Int())
	}
	return 0
}

// throttlingOf returns what records the throttling of a client id whose owner reports none itself.
func (c *Client) throttlingOf(clientID string) *Throttling {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.throttling[clientID] == nil {
		quota := requestQuota
		if clientID == c.config.ClientID { // The pool also reads and writes progress records.
			quota = "the byte rates"
		}
		c.throttling[clientID] = NewThrottling(clientID, quota, nil, zap.NewNop())
	}
	return c.throttling[clientID]
}

// Troubles lists the brokers that throttle commits or pooled requests.
func (c *Client) Troubles(now time.Time) (all []kafkaio.Trouble) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, clientID := range slices.Sorted(maps.Keys(c.throttling)) {
		all = append(all, c.throttling[clientID].Troubles(now)...)
	}
	return all
}
