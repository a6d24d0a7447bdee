package testkafka

import (
	"bytes"
	"cmp"
	"net"
	"sync"
	"time"
)

// link is one client's connection through a Proxy.
type link struct {
	proxy  *Proxy
	client net.Conn
	ended  chan struct{} // closed when the link is closed
	lost   bool          // a response was discarded; protected by the proxy's mutex

	mu     sync.Mutex // protects broker and closed; never lock the proxy's mutex while holding this
	broker net.Conn   // nil until the connection to the broker is open
	closed bool
}

// queued is how many chunks of response data the proxy can buffer for one connection while Proxy.Delay holds them back.
const queued = 256

// A benchmark passes hundreds of MB a second through a proxy, on the processors that it measures. Responses are therefore read in
// large chunks, whose memory is reused. Less than minPooledBytes is copied instead, so that it holds no chunk while it waits.
const (
	chunkBytes     = 256 << 10
	minPooledBytes = 8 << 10
)

var chunks = sync.Pool{New: func() any { return new([chunkBytes]byte) }}

type piece struct {
	data []byte
	due  time.Time
}

func (l *link) run() {
	defer l.proxy.remove(l)
	if !l.pass() || !l.dial() {
		return
	}
	if s := l.proxy.service.Load(); s != nil {
		s.serve(l.client, l.broker)
		return
	}
	var directions sync.WaitGroup
	responses := make(chan piece, queued)
	directions.Go(func() { l.requests(); l.close() })
	directions.Go(func() { l.read(responses); close(responses) })
	directions.Go(func() { l.deliver(responses); l.close() })
	directions.Wait()
}

func (l *link) dial() bool {
	target := cmp.Or(l.proxy.redirect.Load(), &l.proxy.target)
	broker, err := net.Dial("tcp", *target)
	if err != nil {
		return false // The broker is down; the client sees its connection closed.
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = broker.Close()
		return false
	}
	l.broker = broker
	return true
}

func (l *link) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	l.closed = true
	close(l.ended)
	_ = l.client.Close() // Either side may have closed before.
	if l.broker != nil {
		_ = l.broker.Close()
	}
}

// pass blocks while the proxy is paused. It returns false if the connection was closed meanwhile.
func (l *link) pass() bool {
	for gate := l.proxy.gate(); gate != nil; gate = l.proxy.gate() {
		select {
		case <-gate:
		case <-l.ended:
			return false
		}
	}
	return true
}

func (l *link) requests() {
	buf := make([]byte, 32<<10)
	for {
		n, err := l.client.Read(buf)
		if n > 0 && l.wait(l.proxy.request(n)) && l.pass() {
			if _, err := l.broker.Write(buf[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// read queues the broker's responses. It keeps reading while earlier ones are delayed, so a delay acts like
// network latency, not like a slow broker.
func (l *link) read(responses chan<- piece) {
	for {
		data, err := readChunk(l.broker)
		if len(data) > 0 && !l.queue(responses, data) {
			return
		}
		if err != nil {
			return
		}
	}
}

func readChunk(conn net.Conn) ([]byte, error) {
	chunk := chunks.Get().(*[chunkBytes]byte)
	n, err := conn.Read(chunk[:])
	if n >= minPooledBytes {
		return chunk[:n], err
	}
	defer chunks.Put(chunk)
	return bytes.Clone(chunk[:n]), err
}

func releaseChunk(data []byte) {
	if cap(data) == chunkBytes {
		chunks.Put((*[chunkBytes]byte)(data[:chunkBytes]))
	}
}

func (l *link) queue(responses chan<- piece, data []byte) bool {
	late, lost := l.proxy.response(l)
	if lost {
		return true
	}
	select {
	case responses <- piece{data, time.Now().Add(late)}:
		return true
	case <-l.ended:
		return false
	}
}

func (l *link) deliver(responses <-chan piece) {
	for p := range responses {
		if !l.wait(time.Until(p.due)) || !l.pass() {
			return
		}
		if _, err := l.client.Write(p.data); err != nil {
			return
		}
		releaseChunk(p.data)
	}
}

func (l *link) wait(d time.Duration) bool {
	if d <= 0 {
		return true
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-l.ended:
		return false
	}
}
