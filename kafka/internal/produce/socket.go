package produce

import (
	"net"
	"sync"
	"time"
)

// socket is what sarama reads and writes on a produce connection. It enforces the request size, and
// keeps the time for which the broker has muted the connection out of the deadlines.
type socket struct {
	net.Conn
	maxRequest   int // bytes; 0: no limit
	writeTimeout time.Duration

	mu         sync.Mutex // guards mutedUntil, and orders the write deadlines
	mutedUntil time.Time
}

func (s *socket) attach(conn net.Conn) net.Conn {
	s.Conn = conn
	return s
}

// Write gets one whole request. Only here is its compressed size known. sarama keeps the connection
// usable if nothing was written.
func (s *socket) Write(request []byte) (int, error) {
	if s.maxRequest > 0 && len(request) > s.maxRequest {
		return 0, requestSizeError{len(request), s.maxRequest}
	}
	return s.Conn.Write(request)
}

// mute follows a throttled response: the broker reads no further request until then (KIP-219). It
// must be called before the next response is read.
func (s *socket) mute(until time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mutedUntil = until
	// A write may be blocked already. If the connection is closed, that write reports it.
	_ = s.Conn.SetWriteDeadline(until.Add(s.writeTimeout))
}

// SetReadDeadline implements net.Conn.
func (s *socket) SetReadDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Conn.SetReadDeadline(s.postpone(t))
}

// SetWriteDeadline implements net.Conn.
func (s *socket) SetWriteDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Conn.SetWriteDeadline(s.postpone(t))
}

func (s *socket) postpone(deadline time.Time) time.Time {
	if deadline.IsZero() {
		return deadline
	}
	return deadline.Add(max(time.Until(s.mutedUntil), 0))
}
