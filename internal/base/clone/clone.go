// Package clone copies records out of a fetch response, so that keeping them does not keep the response in memory.
package clone

import "delay-scheduler/delay"

// Record returns a deep copy of one record.
func Record(rec *delay.Record) delay.Record {
	bytes := len(rec.Key) + len(rec.Value) + delay.HeaderBytes(rec.Headers)
	c := copier{buffer: make([]byte, 0, bytes), headers: make([]delay.Header, 0, len(rec.Headers))}
	return c.record(*rec)
}

// Records returns a deep copy of the records, which no longer points into any fetch response. All bytes share one new
// buffer.
func Records(records []delay.Record) []delay.Record {
	if len(records) == 0 {
		return records
	}
	bytes := 0
	headers := 0
	for i := range records {
		r := &records[i]
		bytes += len(r.Key) + len(r.Value) + delay.HeaderBytes(r.Headers)
		headers += len(r.Headers)
	}
	c := copier{buffer: make([]byte, 0, bytes), headers: make([]delay.Header, 0, headers)}
	copies := make([]delay.Record, len(records))
	for i, r := range records {
		copies[i] = c.record(r)
	}
	return copies
}

// copier copies records into buffers that have exactly the needed capacity, so appending never reallocates
// them.
type copier struct {
	buffer  []byte
	headers []delay.Header
}

func (c *copier) record(r delay.Record) delay.Record {
	r.Key = c.bytes(r.Key)
	r.Value = c.bytes(r.Value)
	start := len(c.headers)
	for _, h := range r.Headers {
		c.headers = append(c.headers, delay.Header{Key: c.bytes(h.Key), Value: c.bytes(h.Value)})
	}
	if r.Headers != nil {
		r.Headers = c.headers[start:len(c.headers):len(c.headers)]
	}
	return r
}

// bytes returns a copy of b, and keeps the difference between nil and empty.
func (c *copier) bytes(b []byte) []byte {
	if b == nil {
		return nil
	}
	start := len(c.buffer)
	c.buffer = append(c.buffer, b...)
	return c.buffer[start:len(c.buffer):len(c.buffer)]
}
