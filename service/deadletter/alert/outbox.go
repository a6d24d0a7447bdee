package alert

import (
	"context"
	"time"

	"go.uber.org/zap"
)

// post sends the queued alerts to the webhook, one message at a time. Alerts that arrive while the webhook is
// unavailable go together in the next message.
func (a *Alerter) post(ctx context.Context) {
	if a.webhook != nil {
		defer a.webhook.client.CloseIdleConnections()
	}
	for range a.ready {
		a.mu.Lock()
		alerts := a.outbox.take()
		a.mu.Unlock()
		if len(alerts) == 0 {
			continue
		}
		if a.webhook == nil {
			a.metrics.count(outcomeLogged, groupsIn(alerts))
			continue
		}
		a.deliver(ctx, alerts)
	}
}

// deliver posts alerts to the webhook as one message, which may take several requests. Options.GiveUp limits their total time.
func (a *Alerter) deliver(ctx context.Context, alerts []Alert) {
	began := time.Now()
	m := newMessage(a.opts.Source, alerts, began)
	requests, err := a.webhook.format(&m)
	if err != nil {
		a.finish(request{id: m.ID, groups: groupsIn(alerts)}, outcomeRefused, err)
		return
	}
	for _, r := range requests {
		outcome, err := a.send(ctx, r, began)
		a.finish(r, outcome, err)
	}
}

func (a *Alerter) finish(r request, outcome string, err error) {
	if err != nil {
		a.log.Error("webhook delivery failed, giving up", zap.Int("groups", r.groups), zap.String("id", r.id), zap.Error(err))
	}
	a.metrics.count(outcome, r.groups)
}

// send retries a request until the webhook accepts or rejects it, or Options.GiveUp has passed.
func (a *Alerter) send(ctx context.Context, r request, began time.Time) (outcome string, err error) {
	for tries := 0; ; tries++ {
		result := a.webhook.post(ctx, r.id, r.body)
		wait := result.pause(tries)
		switch {
		case result.err == nil:
			return outcomeSent, nil
		case !result.again:
			return outcomeRefused, result.err
		case tries == 0:
			a.log.Warn("webhook delivery failed, retrying", zap.String("id", r.id), zap.Error(result.err))
		}
		if time.Since(began)+wait > a.opts.GiveUp || !a.pause(ctx, wait) {
			return outcomeFailed, result.err
		}
	}
}

// pause waits for d. It returns false early if the Alerter closes or ctx ends.
func (a *Alerter) pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-a.closing:
		return false
	case <-ctx.Done():
		return false
	}
}
