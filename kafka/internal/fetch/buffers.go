package fetch

import (
	"sync"
	"sync/atomic"

	"delay-scheduler/delay"
	"delay-scheduler/scheduler"
)

// decodeBuffer is the memory that a page is decoded into: records and their headers, as much
// again as the bytes that they alias.
type decodeBuffer struct {
	records []delay.Record
	headers headerSlab
}

// maxPooledRecords is the most that a sheet has room for when it is kept. Pages of very
// small records have more.
const maxPooledRecords = 1 << 15

// decodePool are those that are not in use. The collector takes what stays unused.
type decodePool struct{ free sync.Pool }

func (s *decodePool) get() *decodeBuffer {
	if buffer, ok := s.free.Get().(*decodeBuffer); ok {
		return buffer
	}
	return new(decodeBuffer)
}

// put takes one back. It is emptied: what it aliases is somebody else's from now on, and
// who uses it nevertheless is to find nothing rather than another record.
func (s *decodePool) put(used *decodeBuffer) {
	if cap(used.records) > maxPooledRecords {
		return
	}
	clear(used.records)
	used.records = used.records[:0]
	used.headers.reset()
	s.free.Put(used)
}

// sharedData is a part of a response that is passed on in one or more pages. When the stream
// has passed on all of it and the receiver has given back every page, the next response
// is read into the same bytes. A page that is never given back is the collector's.
type sharedData struct {
	part *partitionData
	refs atomic.Int32
}

// share begins one, with the stream as its user.
func share(p *partitionData) *sharedData {
	l := &sharedData{part: p}
	l.refs.Store(1)
	return l
}

// release says that one user is done.
func (l *sharedData) release() {
	if l.refs.Add(-1) == 0 {
		l.part.release()
	}
}

// batch gives the receiver a page of it.
func (l *sharedData) batch(s *decodePool, used *decodeBuffer, records []delay.Record) scheduler.Batch {
	l.refs.Add(1)
	var once atomic.Bool
	return scheduler.Batch{Records: records, Release: func() {
		if !once.Swap(true) {
			s.put(used)
			l.release()
		}
	}}
}

// CopyRecords copies records out of the responses that they alias, into one buffer.
func CopyRecords(records []delay.Record) []delay.Record {
	if len(records) == 0 {
		return records
	}
	bytes, headers := 0, 0
	for i := range records {
		r := &records[i]
		bytes += len(r.Key) + len(r.Value)
		headers += len(r.Headers)
		for _, h := range r.Headers {
			bytes += len(h.Key) + len(h.Value)
		}
	}
	c := copier{buffer: make([]byte, 0, bytes), headers: make([]delay.Header, 0, headers)}
	copies := make([]delay.Record, len(records))
	for i, r := range records {
		r.Key, r.Value = c.bytes(r.Key), c.bytes(r.Value)
		start := len(c.headers)
		for _, h := range r.Headers {
			c.headers = append(c.headers, delay.Header{Key: c.bytes(h.Key), Value: c.bytes(h.Value)})
		}
		if r.Headers != nil {
			r.Headers = c.headers[start:len(c.headers):len(c.headers)]
		}
		copies[i] = r
	}
	return copies
}

// copier has buffers of exactly the size that is needed, so they never move.
type copier struct {
	buffer  []byte
	headers []delay.Header
}

// bytes copies b; null stays null and empty stays empty.
func (c *copier) bytes(b []byte) []byte {
	if b == nil {
		return nil
	}
	start := len(c.buffer)
	c.buffer = append(c.buffer, b...)
	return c.buffer[start:len(c.buffer):len(c.buffer)]
}
