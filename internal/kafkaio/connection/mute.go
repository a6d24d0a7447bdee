package connection

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"delay-scheduler/internal/base/wait"
)

// maxVersionsResponse bounds what is kept of a connection's first response. Kafka 4 lists its requests in about 600 bytes.
const maxVersionsResponse = 8 << 10

// mute records a response's throttle time. The broker reads no request from the connection until that is over (KIP-219).
func (l *Link) mute(throttle time.Duration) {
	if throttle <= 0 {
		l.muted.Store(nil)
		l.refusals.Store(0)
		return
	}
	now := time.Now()
	l.muted.Store(new(now.Add(throttle)))
	if l.throttling != nil {
		l.throttling.Observe(l.Addr, throttle, now)
	}
}

// MutedUntil returns the end of the last response's throttle time, or zero if it had none.
func (l *Link) MutedUntil() time.Time {
	if until := l.muted.Load(); until != nil {
		return *until
	}
	return time.Time{}
}

// awaitUnmuted waits until the throttle time is over, which does not count towards a wait.WithTimeout.
// sarama's own wait is unsuitable: it ignores ctx, and counts towards the request's timeout.
func (l *Link) awaitUnmuted(ctx context.Context) error {
	left := time.Until(l.MutedUntil())
	if left <= 0 {
		return nil
	}
	defer wait.PauseTimeouts(ctx)()
	select {
	case <-time.After(left):
		return nil
	case <-l.ctx.Done():
		return ErrAborted
	case <-ctx.Done():
		return throttledError(l.config.ClientID, context.Cause(ctx))
	}
}

func throttledError(clientID string, cause error) error {
	return &transportError{text: fmt.Sprintf("%v: %s", cause, explainQuota(requestQuota, clientID)), hasHint: true, err: cause}
}

// received keeps the first bytes that the broker sends during Open. They answer ApiVersions, whose throttle time sarama discards.
func (l *Link) received(b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	room := maxVersionsResponse - len(l.versions)
	l.versions = append(l.versions, b[:min(len(b), room)]...)
}

func (l *Link) muteAfterOpen() {
	l.mu.Lock()
	throttle := versionsThrottle(l.versions)
	l.versions = nil
	l.mu.Unlock()
	l.mute(throttle)
}

// versionsThrottle returns the throttle time in an ApiVersions response of version 3 or 4, or 0 if b does not begin with one.
func versionsThrottle(b []byte) time.Duration {
	const (
		header = 4 + 4 + 2     // size, correlation id, error code
		entry  = 2 + 2 + 2 + 1 // key, lowest and highest version, number of tagged fields
	)
	if len(b) < header || binary.BigEndian.Uint16(b[header-2:]) != 0 {
		return 0
	}
	length, n := binary.Uvarint(b[header:])
	if n <= 0 || length == 0 {
		return 0
	}
	b = b[header+n:]
	for range length - 1 {
		if len(b) < entry || b[entry-1] != 0 { // These versions define no tagged field here.
			return 0
		}
		b = b[entry:]
	}
	if len(b) < 4 {
		return 0
	}
	return time.Duration(max(int32(binary.BigEndian.Uint32(b)), 0)) * time.Millisecond
}
