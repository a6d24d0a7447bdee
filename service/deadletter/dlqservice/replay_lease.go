package dlqservice

import (
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/deadletter"
)

// defaultLeaseTerm allows for a few slow answers of the group coordinator. Recovering an intent takes somewhat longer than this.
const defaultLeaseTerm = 5 * time.Second

var errLeaseExpired = errors.New("the group coordinator has not confirmed that this process still owns the replay")

// lease is the right to replay one dead-letter topic. Its holder's token is the metadata of a commit. The holder may write for one
// term after it last read its token there, so it has stopped one term after another process replaced the token. No clocks are compared.
type lease struct {
	admin        *kafkaadmin.Admin
	group, topic string
	term         time.Duration

	token     string
	taken     time.Time
	lookedUp  time.Time
	confirmed atomic.Pointer[time.Time] // when the last read that found the token began
}

// take replaces the previous holder. Further calls only confirm the lease.
func (l *lease) take(ctx context.Context) error {
	if !l.taken.IsZero() {
		return l.confirm(ctx)
	}
	l.token = "owner=" + rand.Text()
	err := l.admin.Commit(ctx, l.group, map[string]map[int32]connection.Committed{l.topic: {0: {Metadata: l.token}}})
	if err == nil {
		l.taken = time.Now()
	}
	return err
}

// confirm renews the lease, or returns ErrReplaced.
func (l *lease) confirm(ctx context.Context) error {
	began := time.Now()
	// A former coordinator that is cut off from the cluster would show the token for ever, so look it up now and then.
	fresh := began.Sub(l.lookedUp) >= l.term/5
	c, err := l.admin.LastCommit(ctx, l.group, connection.TopicPartition{Topic: l.topic}, fresh)
	if err != nil {
		return err
	}
	if fresh {
		l.lookedUp = began
	}
	// Without a commit, it has expired or been deleted, and nobody has taken over since.
	if c.Offset >= 0 && c.Metadata != l.token {
		l.confirmed.Store(nil)
		return deadletter.ErrReplaced
	}
	l.confirmed.Store(&began)
	return nil
}

// permit fails unless the holder may write now. It is safe for concurrent use.
func (l *lease) permit() error {
	at := l.confirmed.Load()
	// The monotonic clock stops while the machine is suspended, and the wall clock can be set back.
	if at == nil || max(time.Since(*at), time.Since(at.Round(0))) > l.term {
		return errLeaseExpired
	}
	return nil
}

// hold renews the lease while write runs, and cancels write if the lease is lost.
func (l *lease) hold(ctx context.Context, write func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	renewed := make(chan struct{})
	go func() {
		defer close(renewed)
		for wait.Sleep(ctx, l.term/5) {
			// A cancelled request would close the connection, so let this one finish.
			if err := l.confirm(context.WithoutCancel(ctx)); errors.Is(err, deadletter.ErrReplaced) {
				cancel(err)
			}
		}
	}()
	err := write(ctx)
	cancel(nil)
	<-renewed
	if cause := context.Cause(ctx); errors.Is(cause, deadletter.ErrReplaced) {
		return cause
	}
	return err
}

// outwait returns when the brokers have handled the last requests of earlier holders, and of this one.
func (l *lease) outwait(ctx context.Context) error {
	inFlight := l.term * 2 / 5
	if !wait.Sleep(ctx, max(l.term-time.Since(l.taken), 0)+inFlight) {
		return context.Cause(ctx)
	}
	return nil
}
