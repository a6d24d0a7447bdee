// Package alert tells people of groups of dead letters: of each new one, of one that was
// resolved and is back, and of one that grows fast. It never tells of single records.
//
// An alert is a line in the log and, if there is a webhook, a part of what is posted to it.
// Whoever has news waits for nobody: the goroutine of an Alerter writes, posts and tries
// again, and Close ends it.
package alert

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/deadletter"
)

// Kind is why there is an alert.
type Kind string

// The kinds.
const (
	KindNew      Kind = "new"      // the group was not there before
	KindReopened Kind = "reopened" // it was resolved, and there is a new incident
	KindRate     Kind = "rate"     // it grows by Options.Rate a minute or more
)

// Alert is what there is to say of one group.
type Alert struct {
	Kind Kind `json:"kind"`
	// Text says it in a line, escaped for a chat. The fields of Group are not escaped.
	Text string `json:"text"`
	// Minute is how many incidents the group has got within the last minute, where that is
	// watched (Options.Rate).
	Minute int64 `json:"minute,omitempty"`
	// Group is as it was then, without the sample, which may have in it what does not
	// belong in a chat.
	Group deadletter.Group `json:"group"`
}

// Alerter tells of groups.
type Alerter struct {
	opts    Options
	log     *zap.Logger
	metrics *metrics
	webhook *webhook // nil: none

	told    chan struct{} // there are fresh alerts
	ready   chan struct{} // there are some to be posted; closed when there will be none
	closing chan struct{}
	work    sync.WaitGroup
	cancel  context.CancelFunc

	mu     sync.Mutex // guards what follows
	closed bool
	fresh  queue
	outbox queue // what was written and is to be posted
	paces  paces
}

// New refuses an unknown format and a template that makes no JSON. A nil registerer counts for nobody.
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
		fresh: queue{}, outbox: queue{}, paces: paces{},
	}
	a.work.Go(func() { a.write(ctx) })
	a.work.Go(func() { a.post(ctx) })
	return a, nil
}

// Notify takes what was done to groups. It never blocks.
func (a *Alerter) Notify(news []deadletter.News) {
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return
	}
	for i := range news {
		if alert, ok := a.judge(&news[i], now); ok && !a.fresh.add(alert) {
			a.metrics.count(outcomeDropped, 1)
		}
	}
	if len(a.fresh) > 0 {
		signal(a.told)
	}
}

// signal wakes whoever waits, or is about to.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// judge says whether news are worth an alert. A group that somebody is at, or that is
// silenced, is not. The caller holds mu.
func (a *Alerter) judge(n *deadletter.News, now time.Time) (Alert, bool) {
	alert := Alert{Group: n.Group}
	var pace *pace
	if a.opts.Rate > 0 {
		pace = a.paces.of(n.Group.ID, now)
		alert.Minute = pace.add(n.Added, now)
	}
	switch {
	case n.Group.State == deadletter.GroupAcknowledged || now.Before(n.Group.Silence):
		return Alert{}, false
	case n.New:
		alert.Kind = KindNew
	case n.Reopened:
		alert.Kind = KindReopened
	case pace != nil && alert.Minute >= int64(a.opts.Rate) && now.Sub(pace.told) >= a.opts.Repeat &&
		n.Group.Rate >= float64(a.opts.Rate): // else most of them died long ago, and are read now
		pace.told = now
		alert.Kind = KindRate
	default:
		return Alert{}, false
	}
	return alert, true
}

// Close tells of what still waits, which it tries once and no longer than ctx lasts. It may
// be called again.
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

// write logs what is fresh and puts it into the outbox, until closing.
func (a *Alerter) write(ctx context.Context) {
	defer close(a.ready)
	for closing := false; !closing; {
		select {
		case <-a.told:
			// What is new seldom comes alone: one cause kills records of several topics.
			closing = !a.pause(ctx, a.opts.Gather)
		case <-a.closing:
			closing = true
		}
		a.mu.Lock()
		alerts := a.fresh.take()
		a.mu.Unlock()
		a.lines(alerts)
		a.mu.Lock()
		for _, alert := range alerts {
			if !a.outbox.add(alert) {
				a.metrics.count(outcomeDropped, 1)
			}
		}
		a.mu.Unlock()
		signal(a.ready)
	}
}

// lines logs one for each group, unless there are too many to be read.
func (a *Alerter) lines(alerts []Alert) {
	for i := range alerts[:min(len(alerts), messageMost)] {
		g := &alerts[i].Group
		a.log.Warn(alerts[i].Kind.headline(), zap.String("group", string(g.ID)), zap.String("topic", g.Topic), zap.String("reason", g.Reason),
			zap.String("class", g.Class), zap.String("pattern", g.Pattern), zap.Int64("open", g.Open))
	}
	if more := len(alerts) - messageMost; more > 0 {
		a.log.Warn("dead letters: more error groups have alerts", zap.Int("groups", more))
	}
}
