// Package alert notifies operators about error groups of dead letters: when a group is new, when a resolved
// group reopens, and when a group grows fast. It never alerts on single records. Beyond a few new or reopened
// groups of one topic and class, it sends only their number.
//
// Each alert is logged and, if a webhook is configured, posted to it. Notify never blocks: the Alerter's
// goroutines log, post and retry, and Close stops them.
//
// This package is a part of the service. docs/reference/libraries.md lists the packages for applications.
package alert

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/deadletter"
)

// Kind is the reason for an alert.
type Kind string

// The kinds of alert.
const (
	KindNew      Kind = "new"      // the error group got its first dead letter
	KindReopened Kind = "reopened" // a resolved group got a new dead letter
	KindRate     Kind = "rate"     // the group got at least Options.Rate dead letters in a minute
	KindMany     Kind = "many"     // more groups of one topic and class are new or reopened than get their own alert
)

// Alert is a notification about one error group or, with KindMany, a count of groups.
type Alert struct {
	Kind Kind `json:"kind"`
	// Text describes the alert in one line, escaped for chat services. The fields of Group are not escaped.
	Text string `json:"text"`
	// Minute is how many dead letters the group got in the last minute. It is 0 unless Options.Rate is set.
	Minute int64 `json:"minute,omitempty"`
	// Group is the error group at the time of the alert. Its sample message is removed, because that may hold
	// data which does not belong in a chat.
	Group deadletter.Group `json:"group"`
	// Groups is the number of groups that KindMany counts. Group is then the latest of them, without its pattern.
	Groups int `json:"groups,omitempty"`
}

// groups returns the number of error groups that the alert stands for.
func (a *Alert) groups() int { return max(a.Groups, 1) }

func groupsIn(alerts []Alert) (n int) {
	for i := range alerts {
		n += alerts[i].groups()
	}
	return n
}

// subject identifies what the alert is about: an error group, or the topic and class of a count.
func (a *Alert) subject() string {
	if a.Kind != KindMany {
		return string(a.Group.ID)
	}
	sum := sha256.Sum256([]byte(a.Group.Topic + "/" + a.Group.Class))
	return fmt.Sprintf("many-%x", sum[:8])
}

// Alerter logs alerts about error groups and posts them to a webhook.
type Alerter struct {
	opts    Options
	log     *zap.Logger
	metrics *metrics
	webhook *webhook // nil if no webhook is configured

	told    chan struct{} // signals that a.fresh or a.limits has changed
	ready   chan struct{} // signals that the queue a.outbox has alerts to post; closed when no more will come
	closing chan struct{}
	work    sync.WaitGroup
	cancel  context.CancelFunc

	mu     sync.Mutex // guards the fields below
	closed bool
	fresh  queue
	outbox queue // alerts that were logged and are still to be posted
	rates  groupRates
	limits limiter
}

// New starts an Alerter. It refuses an unknown format, and a template whose output is not JSON. If reg is nil,
// the metrics are not registered.
func New(o Options, log *zap.Logger, reg prometheus.Registerer) (*Alerter, error) {
	o = o.withDefaults()
	hook, err := newWebhook(o)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	a := &Alerter{
		opts: o, log: log.Named("alert"), metrics: newMetrics(reg), webhook: hook, cancel: cancel,
		told: make(chan struct{}, 1), ready: make(chan struct{}, 1), closing: make(chan struct{}),
		fresh: queue{}, outbox: queue{}, rates: groupRates{}, limits: limiter{},
	}
	a.work.Go(func() { a.write(ctx) })
	a.work.Go(func() { a.post(ctx) })
	return a, nil
}

// Notify queues alerts for the error groups that just got new dead letters. It never blocks.
func (a *Alerter) Notify(news []deadletter.News) {
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return
	}
	changed := false
	for i := range news {
		alert, ok := a.alertFor(&news[i], now)
		if !ok {
			continue
		}
		if alert.Kind == KindRate || a.limits.admit(alert.Group, now) {
			a.enqueue(a.fresh, alert)
		}
		changed = true
	}
	if changed {
		wait.Signal(a.told)
	}
}

// enqueue adds alerts to a queue, and counts those that do not fit. The caller holds mu.
func (a *Alerter) enqueue(q queue, alerts ...Alert) {
	for _, alert := range alerts {
		if !q.add(alert) {
			a.metrics.count(outcomeDropped, alert.groups())
		}
	}
}

// alertFor returns the alert for a group's new dead letters, if one is due. Acknowledged and silenced groups
// never alert. The caller holds mu.
func (a *Alerter) alertFor(n *deadletter.News, now time.Time) (Alert, bool) {
	alert := Alert{Group: n.Group}
	var rate *groupRate
	if a.opts.Rate > 0 {
		rate = a.rates.of(n.Group.ID, now)
		alert.Minute = rate.add(n.Added, now)
	}
	switch {
	case n.Group.State == deadletter.GroupAcknowledged || wall.Now().Before(n.Group.Silence):
		return Alert{}, false
	case n.New:
		alert.Kind = KindNew
	case n.Reopened:
		alert.Kind = KindReopened
	case rate != nil && alert.Minute >= int64(a.opts.Rate) && now.Sub(rate.alerted) >= a.opts.Repeat &&
		n.Group.Rate >= float64(a.opts.Rate): // Group.Rate counts only recent dead letters, so reading an old backlog raises no alert
		rate.alerted = now
		alert.Kind = KindRate
	default:
		return Alert{}, false
	}
	return alert, true
}

// Close logs the queued alerts and makes one attempt to post them, until ctx ends. It is idempotent.
func (a *Alerter) Close(ctx context.Context) {
	a.mu.Lock()
	if !a.closed {
		a.closed = true
		close(a.closing)
	}
	a.mu.Unlock()
	stop := context.AfterFunc(ctx, a.cancel)
	defer stop()
	a.work.Wait()
	a.cancel()
}

// write logs new alerts and queues them for the webhook, until the Alerter closes.
func (a *Alerter) write(ctx context.Context) {
	defer close(a.ready)
	untilCount := limitPeriod
	timer := time.NewTimer(untilCount)
	defer timer.Stop()
	for closing := false; !closing; {
		select {
		case <-wait.Reset(timer, untilCount):
		case <-a.told:
			// Wait for related alerts: one cause often fails records of several topics.
			closing = !a.pause(ctx, a.opts.Gather)
		case <-a.closing:
			closing = true
		}
		now := time.Now()
		a.mu.Lock()
		alerts := append(a.limits.take(now, closing), a.fresh.take()...)
		untilCount = a.limits.untilDue(now)
		a.mu.Unlock()
		a.lines(alerts)
		a.mu.Lock()
		a.enqueue(a.outbox, alerts...)
		a.mu.Unlock()
		wait.Signal(a.ready)
	}
}

// lines logs one warning per alert, up to maxAlerts, and then one warning with the number of alerts left out.
func (a *Alerter) lines(alerts []Alert) {
	for i := range alerts[:min(len(alerts), maxAlerts)] {
		g := &alerts[i].Group
		if alerts[i].Kind == KindMany {
			a.log.Warn(KindMany.headline(), zap.String("topic", g.Topic), zap.String("class", g.Class), zap.Int("groups", alerts[i].Groups))
			continue
		}
		a.log.Warn(alerts[i].Kind.headline(), zap.String("group", string(g.ID)), zap.String("topic", g.Topic), zap.String("reason", g.Reason),
			zap.String("class", g.Class), zap.Int64("open", g.Open))
		// A pattern keeps the words of an error's text, which may name a customer or quote a credential.
		a.log.Debug("the error group's message", zap.String("group", string(g.ID)), zap.String("pattern", g.Pattern))
	}
	if len(alerts) > maxAlerts {
		a.log.Warn("dead letters: more error groups have alerts", zap.Int("groups", groupsIn(alerts[maxAlerts:])))
	}
}
