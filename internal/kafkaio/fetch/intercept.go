package fetch

import (
	"encoding/binary"
	"io"
	"math/bits"
	"net"
	"sync"
	"sync/atomic"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
)

const (
	fetchKey = 1
	// These are the oldest and newest Fetch versions that the interceptor can parse.
	// Version 4 introduced record batches, and version 12 changed to the flexible encoding.
	minInterceptVersion, maxInterceptVersion = 4, 11
	// frameHeader is the size of a response's length and correlation id.
	frameHeader = 8
	// The buffer of a response above maxRoundedBody has no spare capacity, which would be too much memory.
	maxRoundedBody = 8 << 20
)

// interceptor removes the records from fetch responses before sarama reads them, because sarama
// allocates about six objects per record. It supports one fetch at a time.
type interceptor struct {
	net.Conn

	mu            sync.Mutex // guards the fields below
	expecting     bool       // the next response answers a fetch request
	correlationID uint32     // correlation id of the fetch request that awaits its response
	version       int16
	rest          []byte // bytes of the response, with its records removed, that sarama has yet to read
	buffer        *responseBuffer
}

type responseBuffer struct {
	body    []byte
	records map[connection.TopicPartition][]byte // each partition's record bytes, as slices of body
	refs    atomic.Int32                         // number of partitions that still use body

	released func() // called when refs reaches zero; may be nil
}

// release drops one partition's reference to the buffer. After the last one, any response may reuse the memory.
func (k *responseBuffer) release() {
	if k == nil || k.refs.Add(-1) != 0 {
		return
	}
	pool, _ := bodyClass(len(k.body))
	pool.Put(new(k.body))
	if k.released != nil {
		k.released()
	}
}

// bodyPools has the released buffers of all connections, so that their memory does not grow with the number of brokers.
var bodyPools [32]sync.Pool

// bodyClass returns the pool for a response, and the size of that pool's buffers. That is a sixteenth above a power of two,
// because a full response is a little above its limit.
func bodyClass(size int) (pool *sync.Pool, capacity int) {
	class := bits.Len(uint(size - size/17))
	return &bodyPools[class], max(1<<class+1<<class/16, size)
}

func newBody(size int) []byte {
	pool, capacity := bodyClass(size)
	if spare, ok := pool.Get().(*[]byte); ok && cap(*spare) >= size {
		return (*spare)[:size]
	}
	if size > maxRoundedBody {
		capacity = size
	}
	return make([]byte, size, capacity)
}

// inspectRequest notes the version and correlation id of an outgoing fetch request. It relies on sarama
// writing each request in one call.
func (t *interceptor) inspectRequest(request []byte) {
	const head = 12
	if len(request) < head || binary.BigEndian.Uint16(request[4:]) != fetchKey {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.version = int16(binary.BigEndian.Uint16(request[6:]))
	t.correlationID = binary.BigEndian.Uint32(request[8:])
	t.expecting = t.version >= minInterceptVersion && t.version <= maxInterceptVersion
	t.buffer = nil
}

// Write implements net.Conn.
func (t *interceptor) Write(b []byte) (int, error) {
	t.inspectRequest(b)
	return t.Conn.Write(b)
}

// Read implements net.Conn.
func (t *interceptor) Read(b []byte) (int, error) {
	t.mu.Lock()
	awaited := t.expecting
	version := t.version
	correlationID := t.correlationID
	n := copy(b, t.rest)
	t.rest = t.rest[n:]
	t.mu.Unlock()
	if n > 0 || len(b) == 0 {
		return n, nil
	}
	if !awaited {
		return t.Conn.Read(b)
	}
	response, buffer, err := t.readFetch(t.Conn, version, correlationID)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expecting = false
	if err != nil {
		return 0, err
	}
	n = copy(b, response)
	t.rest = response[n:]
	t.buffer = buffer
	return n, nil
}

func (t *interceptor) take() *responseBuffer {
	t.mu.Lock()
	defer t.mu.Unlock()
	buffer := t.buffer
	t.buffer = nil
	return buffer
}

// readFetch reads one response and strips its records. A malformed response is left for sarama to report.
func (t *interceptor) readFetch(conn io.Reader, version int16, correlationID uint32) (response []byte, k *responseBuffer, err error) {
	head := make([]byte, frameHeader)
	if _, err := io.ReadFull(conn, head); err != nil {
		return nil, nil, err
	}
	size := int64(int32(binary.BigEndian.Uint32(head))) - 4
	if binary.BigEndian.Uint32(head[4:]) != correlationID || size < 0 || size > int64(sarama.MaxResponseSize) {
		return head, nil, nil
	}
	body := newBody(int(size))
	if _, err := io.ReadFull(conn, body); err != nil {
		return nil, nil, err
	}
	k = &responseBuffer{body: body, records: make(map[connection.TopicPartition][]byte)}
	s := splitter{in: cursor{raw: body}, out: head, records: k.records}
	s.response(version)
	if s.in.bad || len(s.in.raw) > s.in.at {
		return append(head, body...), nil, nil
	}
	binary.BigEndian.PutUint32(s.out, uint32(len(s.out)-4))
	k.refs.Store(int32(len(k.records)))
	return s.out, k, nil
}

// splitter separates the records from the rest of a fetch response.
type splitter struct {
	in      cursor
	out     []byte // the response without its records, for sarama
	from    int    // first byte of in not yet copied to out
	records map[connection.TopicPartition][]byte
}

func (s *splitter) flush() {
	s.out = append(s.out, s.in.raw[s.from:s.in.at]...)
	s.from = s.in.at
}

func (s *splitter) response(version int16) {
	s.in.skip(4) // throttle time
	if version >= 7 {
		s.in.skip(2 + 4) // error, session
	}
	for range s.in.length() {
		topic := string(s.in.text())
		for range s.in.length() {
			s.partition(topic, version)
			if s.in.bad {
				return
			}
		}
	}
	s.flush()
}

func (s *splitter) partition(topic string, version int16) {
	const aborted = 8 + 8
	index := int32(s.in.uint32())
	s.in.skip(2 + 8 + 8) // error, high watermark, last stable offset
	if version >= 5 {
		s.in.skip(8) // log start
	}
	s.in.skip(s.in.length() * aborted)
	if version >= 11 {
		s.in.skip(4) // preferred replica
	}
	size := s.in.at
	records := s.in.take(s.in.length())
	if s.in.bad || len(records) > magicAt && records[magicAt] < batchMagic {
		// Leave the records in the response if they are malformed or in the format before Kafka 0.11, for sarama to decode.
		return
	}
	end := s.in.at
	s.in.at = size
	s.flush()
	s.out = append(s.out, 0, 0, 0, 0) // no records
	s.in.at = end
	s.from = end
	s.records[connection.TopicPartition{Topic: topic, Partition: index}] = records
}
