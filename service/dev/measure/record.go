package measure

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"delay-scheduler/delay"
	"delay-scheduler/service/dev/load"
)

// LeastValue is the minimum size of a benchmark record's value, in bytes. A value begins with the record's number, due
// time and send time, so the results do not depend on headers that the scheduler writes.
const LeastValue = 24

// warmUp is the first sequence number of the warm-up records, which the results leave out.
const warmUp = 1 << 62

// marker is the prefix of a record's value, which identifies the record in a target.
type marker struct {
	number    uint64
	due, sent int64 // epoch ms
}

func (m marker) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, m.number)
	b = binary.BigEndian.AppendUint64(b, uint64(m.due))
	return binary.BigEndian.AppendUint64(b, uint64(m.sent))
}

func readMarker(r *delay.Record) (marker, error) {
	if len(r.Value) < LeastValue {
		return marker{}, fmt.Errorf("%s/%d at offset %d was not written by this run", r.Topic, r.Partition, r.Offset)
	}
	return marker{
		number: binary.BigEndian.Uint64(r.Value),
		due:    int64(binary.BigEndian.Uint64(r.Value[8:])),
		sent:   int64(binary.BigEndian.Uint64(r.Value[16:])),
	}, nil
}

// makeRecord returns a benchmark record for a target. Its value holds m's number and times, padded to valueBytes.
func makeRecord(m marker, target []byte, valueBytes int) delay.Outgoing {
	value := load.Noise(m.append(make([]byte, 0, valueBytes)), m.number, valueBytes-LeastValue)
	return delay.Outgoing{
		Key: fmt.Appendf(nil, "bench-%d", m.number), Value: value,
		Headers: []delay.Header{
			{Key: []byte(delay.HeaderTargetTopic), Value: target},
			{Key: []byte(delay.HeaderDeliverAt), Value: strconv.AppendInt(nil, m.due, 10)},
		},
	}
}
