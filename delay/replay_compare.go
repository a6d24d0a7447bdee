package delay

import (
	"bytes"
	"cmp"

	"delay-scheduler/delay/internal/dialect"
)

// Origin returns where the record was originally produced (see Letter.Born).
func (e *Envelope) Origin() Position { return e.history.originPosition() }

// Previous returns where the record was before the dead-letter topic (see Letter.Previous).
func (e *Envelope) Previous() Position { return e.history.previous() }

// FailedGroup returns the consumer group that failed on the record, from the headers of any framework, or "".
func (e *Envelope) FailedGroup() string { return string(e.history.Values[dialect.Group].Bytes) }

// CompareReplays orders records that Replay.Make has built. It returns 0 if they have the same topic, key, value, replay
// count and headers, apart from the headers that describe a failure or name the dead letter. Null differs from empty.
func CompareReplays(a, b *Outgoing) int {
	c := cmp.Or(cmp.Compare(a.Topic, b.Topic), compareNullable(a.Key, b.Key), compareNullable(a.Value, b.Value))
	x := fromCompared(a.Headers)
	y := fromCompared(b.Headers)
	for c == 0 && min(len(x), len(y)) > 0 {
		c = cmp.Or(bytes.Compare(x[0].Key, y[0].Key), compareNullable(x[0].Value, y[0].Value))
		x = fromCompared(x[1:])
		y = fromCompared(y[1:])
	}
	return cmp.Or(c, cmp.Compare(len(x), len(y)))
}

// fromCompared drops the leading headers that CompareReplays ignores.
func fromCompared(headers []Header) []Header {
	for i := range headers {
		if isOriginalTimestamp(headers[i].Key) {
			continue
		}
		if t := dialect.Lookup(headers[i].Key); t == nil || t.Field == dialect.ReplayCount {
			return headers[i:]
		}
	}
	return nil
}

func compareNullable(a, b []byte) int {
	switch {
	case a == nil && b != nil:
		return -1
	case a != nil && b == nil:
		return 1
	}
	return bytes.Compare(a, b)
}
