package retry

import (
	"slices"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"delay-scheduler/delay"
)

// maxWaitingBytes limits the memory of a consumer's waiting records: those not yet written to a retry or dead-letter
// topic, and those behind a slow or failing record. Above the limit, a partition with waiting records takes no new ones.
const maxWaitingBytes = 64 << 20

// waitingMeter counts the memory of waiting records, for the limit maxWaitingBytes.
type waitingMeter struct {
	bytes   *atomic.Int64 // points to Consumer.waiting, the total of all partitions
	records prometheus.Gauge
}

// charge adds a waiting record's size to the total. It copies the record, which would otherwise keep its fetch buffer in memory.
func (m *waitingMeter) charge(t *task) {
	if t.weight > 0 {
		return
	}
	t.rec, t.weight = cloneRecord(t.rec)
	m.bytes.Add(t.weight)
	m.records.Inc()
}

func (m *waitingMeter) release(t *task) {
	if t.weight > 0 {
		m.bytes.Add(-t.weight)
		m.records.Dec()
		t.weight = 0
	}
}

// taskBytes estimates the memory that a waiting record needs beyond its payload.
const taskBytes = 512

// cloneRecord returns a deep copy of a record, and its size in memory.
func cloneRecord(rec *delay.Record) (*delay.Record, int64) {
	c := copyRecord(rec)
	return &c, int64(payloadSize(rec)) + taskBytes + int64(len(rec.Headers))*48
}

func payloadSize(rec *delay.Record) int {
	size := len(rec.Key) + len(rec.Value)
	for i := range rec.Headers {
		size += len(rec.Headers[i].Key) + len(rec.Headers[i].Value)
	}
	return size
}

// copyRecord returns a record that shares no memory with rec.
func copyRecord(rec *delay.Record) delay.Record {
	buffer := make([]byte, 0, payloadSize(rec))
	take := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		from := len(buffer)
		buffer = append(buffer, b...)
		return buffer[from:len(buffer):len(buffer)]
	}
	c := *rec
	c.Key = take(rec.Key)
	c.Value = take(rec.Value)
	c.Headers = slices.Clone(rec.Headers)
	for i, h := range rec.Headers {
		c.Headers[i] = delay.Header{Key: take(h.Key), Value: take(h.Value)}
	}
	return c
}
