package connection

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/IBM/sarama"
)

const (
	// DefaultConnectTimeout is short because it delays each failover from a broker that hangs.
	DefaultConnectTimeout = 2 * time.Second
	// DefaultLoginTimeout covers a token request, and brokers that delay a refusal on purpose.
	DefaultLoginTimeout = 15 * time.Second

	saslHandshakeKey = 17
)

// Open connects and authenticates, or closes the link. It has three steps, each with its own
// timeout: the dial with TLS, the broker's first response, and the SASL login. Only a broker that
// has responded gets the long login timeout. The first two wait at least atLeast.
func (l *Link) Open(atLeast time.Duration) error {
	l.connectTimeout = max(atLeast, l.config.Net.DialTimeout)
	l.opening.Store(true)
	l.beginStep(l.connectTimeout, &transportError{
		text: fmt.Sprintf("no answer within %v (kafka.connect_timeout)", l.connectTimeout), err: ErrAborted,
	})
	err := l.Broker.Open(&l.config)
	if err == nil {
		_, err = l.Broker.Connected()
	}
	l.opening.Store(false)
	switch expired := l.endStep(); {
	case expired != nil:
		err = expired
	case err == nil && !l.ok():
		err = ErrAborted
	case err != nil:
		err = l.explainOpening(err)
	}
	if err != nil {
		l.Close()
		return fmt.Errorf("connect to broker %s: %w", l.Addr, Simplify(err))
	}
	return nil
}

// dialled starts the wait for the first response.
func (l *Link) dialled() {
	l.beginStep(l.connectTimeout, &transportError{
		text: fmt.Sprintf("connected, but no answer within %v (kafka.connect_timeout)", l.connectTimeout), err: ErrAborted,
	})
}

// sending starts the wait for the login at SaslHandshake, which follows the response to ApiVersions.
// The first bytes from the broker would not do: they may be a TLS alert. sarama writes each request
// in one call.
func (l *Link) sending(request []byte) {
	if len(request) < 6 || binary.BigEndian.Uint16(request[4:]) != saslHandshakeKey {
		return
	}
	l.loginBegun.Store(true)
	timeout := max(l.security.loginTimeout, l.connectTimeout)
	l.beginStep(timeout, loginFailure(
		fmt.Sprintf("the broker answers, but the SASL login did not finish within %v: check the broker's log, or raise kafka.sasl.timeout", timeout), ErrAborted))
}

// step is the part of Open in progress.
type step struct {
	timer   *time.Timer
	expired error // what to report if the timer fires
}

// beginStep replaces the current step, unless that one has expired.
func (l *Link) beginStep(timeout time.Duration, expired error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.step.timer == nil || l.step.timer.Stop() {
		l.step = step{time.AfterFunc(timeout, l.Abort), expired}
	}
}

// endStep returns an error if the step has expired.
func (l *Link) endStep() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.step.timer.Stop() {
		return nil
	}
	return l.step.expired
}

// WithOpenTimeout is context.WithTimeout for work that may have to open connections one after
// another. It adds the time that the configuration allows them beyond the default connect timeout,
// so that a slow refusal is still reported as one.
func WithOpenTimeout(ctx context.Context, config *sarama.Config, timeout time.Duration, connections int) (context.Context, context.CancelFunc) {
	extra := 2 * max(config.Net.DialTimeout-DefaultConnectTimeout, 0)
	if s := securityOf(config); s != nil && s.mechanism != "" {
		extra += s.loginTimeout
	}
	return context.WithTimeout(ctx, timeout+time.Duration(connections)*extra)
}
