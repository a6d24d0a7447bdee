package delay

import "slices"

// HeaderDelayChange says who cancelled, rescheduled or released a record, and why. The scheduler does not read it, and leaves
// it out of the records that it forwards or dead-letters.
const HeaderDelayChange = "delay-change"

// WithChanges returns the record with one delay-change header for each value, replacing those it had. If
// the record has a valid delay-carry header, the checksum in that header is recomputed.
func (o Outgoing) WithChanges(values ...[]byte) Outgoing {
	rec := &Record{Key: o.Key, Value: o.Value, Headers: o.Headers}
	c, isCopy := copyIn(rec)
	o.Headers = make([]Header, 0, len(values)+len(rec.Headers))
	for _, v := range values { // The new headers go first, because a delay-carry header must stay last.
		o.Headers = append(o.Headers, Header{Key: []byte(HeaderDelayChange), Value: v})
	}
	o.Headers = append(o.Headers, slices.DeleteFunc(slices.Clone(rec.Headers), func(h Header) bool { return isChange(h.Key) })...)
	if isCopy {
		signed := c.record(rec, o.Headers[:len(o.Headers)-1])
		o.Key = signed.Key
		o.Value = signed.Value
		o.Headers = signed.Headers
	}
	return o
}

func isChange(key []byte) bool { return string(key) == HeaderDelayChange }
