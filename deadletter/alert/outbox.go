package alert

import (
	"context"
	"time"

	"go.uber.org/zap"
)

// post delivers what is in the outbox, one message at a time. While the webhook is away,
// what comes meanwhile waits there and goes together.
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
		outcome := outcomeLogged
		if a.webhook != nil {
			outcome = a.deliver(ctx, alerts)
		}
		a.metrics.count(outcome, len(alerts))
	}
}

// deliver makes a message of alerts and tries until it is taken or refused, or is not
// worth it any more.
func (a *Alerter) deliver(ctx context.Context, alerts []Alert) (outcome string) {
	m := newMessage(a.opts.Source, alerts, time.Now())
	outcome, err := a.send(ctx, &m)
	if err != nil {
		a.log.Error("webhook delivery failed, giving up", zap.Int("groups", len(alerts)), zap.String("id", m.ID), zap.Error(err))
	}
	return outcome
}

func (a *Alerter) send(ctx context.Context, m *Message) (outcome string, err error) {
	body, err := fill(a.webhook.form, m)
	if err != nil {
		return outcomeRefused, err
	}
	began := time.Now()
	for tries := 0; ; tries++ {
		result := a.webhook.post(ctx, m.ID, body)
		wait := result.pause(tries)
		switch {
		case result.err == nil:
			return outcomeSent, nil
		case !result.again:
			return outcomeRefused, result.err
		case tries == 0:
			a.log.Warn("webhook delivery failed, retrying", zap.String("id", m.ID), zap.Error(result.err))
		}
		if time.Since(began)+wait > a.opts.GiveUp || !a.pause(ctx, wait) {
			return outcomeFailed, result.err
		}
	}
}

// pause waits, or returns false when the alerter is closing.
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
