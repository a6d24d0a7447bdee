package connection

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
)

const (
	// DefaultConnectTimeout is the default time to connect. It is short, because a hung broker delays failover that long.
	DefaultConnectTimeout = 2 * time.Second
	// DefaultLoginTimeout is the default limit of a SASL login. It allows for a token request, and for brokers that
	// deliberately delay the response to a failed login.
	DefaultLoginTimeout = 15 * time.Second

	saslHandshakeKey = 17
)

// Open connects, authenticates and checks that the broker belongs to the client's cluster; if that fails, it closes the connection.
// The dial with TLS and the broker's first response each get the connect timeout, or atLeast if that is longer. The SASL login then
// has a long timeout of its own.
// While dials to the address fail, Open first waits for its turn.
func (l *Link) Open(atLeast time.Duration) error {
	if l.pool == nil {
		_, err := l.open(atLeast)
		return err
	}
	if err := l.pool.backoff.await(l.ctx); err != nil {
		l.Close()
		return err
	}
	began := time.Now()
	aborted, err := l.open(atLeast)
	if err == nil {
		aborted, err = l.identify()
	}
	if !aborted {
		l.pool.backoff.record(began, err)
	}
	if err == nil {
		l.pool.client.accepted.Store(true)
	}
	return err
}

// openFor is like Open, for one request. The end of ctx aborts the attempt.
func (l *Link) openFor(ctx context.Context) error {
	l.pauseTimeouts = func() func() { return wait.PauseTimeouts(ctx) }
	defer context.AfterFunc(ctx, l.Abort)()
	return l.Open(0)
}

// open also reports whether this process has aborted the attempt, which then says nothing about the broker.
func (l *Link) open(atLeast time.Duration) (aborted bool, err error) {
	l.connectTimeout = max(atLeast, l.config.Net.DialTimeout)
	l.opening.Store(true)
	l.beginStep(l.connectTimeout, &transportError{
		text: fmt.Sprintf("no answer within %v (kafka.connect_timeout)", l.connectTimeout), err: ErrAborted,
	})
	err = l.Broker.Open(&l.config)
	if err == nil {
		_, err = l.Broker.Connected()
	}
	l.opening.Store(false)
	expired := l.endStep()
	aborted = expired == nil && l.ctx.Err() != nil
	switch {
	case expired != nil:
		err = expired
	case err == nil && !l.ok():
		err = ErrAborted
	case err != nil:
		err = l.explainOpening(err)
	}
	if err != nil {
		l.Close()
		return aborted, fmt.Errorf("connect to broker %s: %w", l.Addr, Simplify(err))
	}
	l.muteAfterOpen()
	return false, nil
}

// identify asks for the cluster id, which roundTrip checks. Its results are those of open.
func (l *Link) identify() (aborted bool, err error) {
	err = l.awaitUnmutedInOpen()
	if err != nil {
		l.Close()
		return true, err
	}
	timeout := max(l.connectTimeout, AskTimeout)
	began := time.Now()
	err = l.roundTrip(context.Background(), timeout, func(b *sarama.Broker) (any, error) {
		resp, err := b.GetMetadata(sarama.NewMetadataRequest(l.config.Version, []string{OffsetsTopic}))
		aborted = l.ctx.Err() != nil && time.Since(began) < timeout
		return resp, err
	})
	if err != nil {
		l.Close()
		return aborted, fmt.Errorf("connect to broker %s: %w", l.Addr, Simplify(explainFirst(l.security, err)))
	}
	return false, nil
}

func (l *Link) awaitUnmutedInOpen() error {
	if l.pauseTimeouts != nil && !l.MutedUntil().IsZero() {
		defer l.pauseTimeouts()()
	}
	return l.awaitUnmuted(context.Background())
}

// dialled is called when the dial has succeeded. It starts the timeout for the broker's first response.
func (l *Link) dialled() {
	l.beginStep(l.connectTimeout, &transportError{
		text: fmt.Sprintf("connected, but no answer within %v (kafka.connect_timeout)", l.connectTimeout), err: ErrAborted,
	})
}

// sending switches to the long login timeout when Open writes a SaslHandshake. It relies on sarama writing each request in one
// call. The handshake follows the broker's answer to ApiVersions, and so proves that the broker works. Merely having received
// bytes would not, because they could be a TLS alert.
func (l *Link) sending(request []byte) {
	if !isHandshake(request) {
		return
	}
	l.loginBegun.Store(true)
	timeout := max(l.security.loginTimeout, l.connectTimeout)
	l.beginStep(timeout, loginFailure(
		fmt.Sprintf("the broker answers, but the SASL login did not finish within %v: check the broker's log, or raise kafka.sasl.timeout", timeout), ErrAborted))
}

func isHandshake(request []byte) bool {
	return len(request) >= 6 && binary.BigEndian.Uint16(request[4:]) == saslHandshakeKey
}

// step holds the timer for the current stage of connecting: the dial, the broker's first response or the login.
type step struct {
	timer   *time.Timer
	expired error // what to report if the timer fires
}

// beginStep starts the timeout of the next step of Open, unless the current step has timed out.
func (l *Link) beginStep(timeout time.Duration, expired error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.step.timer == nil || l.step.timer.Stop() {
		l.step = step{time.AfterFunc(timeout, l.Abort), expired}
	}
}

// endStep stops the current step's timer, and returns its error if it has timed out.
func (l *Link) endStep() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.step.timer.Stop() {
		return nil
	}
	return l.step.expired
}

// WithOpenTimeout is like wait.WithTimeout, but adds time for opening the given number of connections: the SASL login timeout,
// and any connect timeout above the default. Otherwise a broker's slow rejection of a login would look like a timeout.
func WithOpenTimeout(ctx context.Context, config *sarama.Config, timeout time.Duration, connections int) (context.Context, context.CancelFunc) {
	extra := 2 * max(config.Net.DialTimeout-DefaultConnectTimeout, 0)
	if s := securityOf(config); s != nil && s.mechanism != "" {
		extra += s.loginTimeout
	}
	return wait.WithTimeout(ctx, timeout+time.Duration(connections)*extra)
}
