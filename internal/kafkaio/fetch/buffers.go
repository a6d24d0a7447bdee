package fetch

import (
	"sync"
	"sync/atomic"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// decodeBuffer is reusable memory for the structs of decoded records and headers, which can be as large as the payloads.
type decodeBuffer struct {
	records []delay.Record
	headers headerSlab
}

// maxPooledRecords is the largest capacity of a decodeBuffer that is reused. Larger buffers, which only very many tiny
// records need, would waste memory in the pool.
const maxPooledRecords = 1 << 15

type decodePool struct{ free sync.Pool }

func (s *decodePool) get() *decodeBuffer {
	if buffer, ok := s.free.Get().(*decodeBuffer); ok {
		return buffer
	}
	return new(decodeBuffer)
}

// put returns a buffer to the pool. It clears the buffer, so that a use after release finds no record rather
// than a wrong one.
func (s *decodePool) put(used *decodeBuffer) {
	if cap(used.records) > maxPooledRecords {
		return
	}
	clear(used.records)
	used.records = used.records[:0]
	used.headers.reset()
	s.free.Put(used)
}

// sharedData counts the references to one partition's bytes in a fetch response: one for the stream, and one for each
// delivered batch. When the count reaches zero, the bytes can be reused. A batch that is never released only prevents the
// reuse; the garbage collector still frees the bytes.
type sharedData struct {
	part *partitionData
	refs atomic.Int32
}

func share(p *partitionData) *sharedData {
	l := &sharedData{part: p}
	l.refs.Store(1)
	return l
}

func (l *sharedData) release() {
	if l.refs.Add(-1) == 0 {
		l.part.release()
		// A blocked stream may still point to l.part.
		l.part.records = nil
		l.part.buffer = nil
	}
}

// batch wraps decoded records in a kafkaio.Batch. The records point into the fetch response, whose memory is not reused until the
// Batch's Release is called. Calling Release twice is harmless.
func (l *sharedData) batch(s *decodePool, used *decodeBuffer, records []delay.Record) kafkaio.Batch {
	l.refs.Add(1)
	var once atomic.Bool
	return kafkaio.Batch{Records: records, Release: func() {
		if !once.Swap(true) {
			s.put(used)
			l.release()
		}
	}}
}
