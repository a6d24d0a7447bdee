package dialect

import "bytes"

// History is a record's failure history, collected from its headers in all dialects. It shares memory with the record.
type History struct {
	Values [NumFields]Value
	// Foreign is set if another framework's header describes the record's origin or a failure.
	Foreign  bool
	failedIn failedTopics
	// LastFailure is the last header that holds a failure time. Some consumers append such a header at each failure.
	LastFailure Value
}

// Value is the header from which a History takes one Field, such as the error class. Spec is nil if there is no such header.
type Value struct {
	Spec  *Spec
	Bytes []byte
}

// Add records one failure header. If several headers give the same Field, the one that comes first in Specs is used.
func (h *History) Add(t *Spec, value []byte) {
	h.Foreign = h.Foreign || t.Dialect != Native && t.Field < LastRetry
	if t.Field == OriginTopic || t.Field == PreviousTopic {
		h.failedIn.add(t, value)
	}
	switch {
	case t.Field == FirstFailure:
		h.LastFailure = Value{t, value}
	case t.Field == ErrorClass && t.Dialect == KafkaStreams: // Some versions write "class: message" here.
		value, _, _ = bytes.Cut(value, []byte(":"))
	}
	now := &h.Values[t.Field]
	if now.Spec == nil || t.rank < now.Spec.rank || t == now.Spec && !t.FirstWins {
		*now = Value{t, value}
	}
}

// Get returns the value of a field, or nil. h may be nil, as it is for sources without retries.
func (h *History) Get(f Field) *Value {
	if h == nil || h.Values[f].Spec == nil {
		return nil
	}
	return &h.Values[f]
}

// Origin returns the header with the record's original topic, partition or offset, as f selects, or nil. It ignores a
// partition or offset from a different framework than the topic, because that mix could point at an unrelated record.
func (h *History) Origin(f Field) *Value {
	topic := h.Get(OriginTopic)
	t := h.Get(f)
	if topic == nil || t == nil || t.Spec.Dialect != topic.Spec.Dialect {
		return nil
	}
	return t
}

// UsesDialectOf reports whether h took the value of t.Field from a header of the same framework as the header t.
func (h *History) UsesDialectOf(t *Spec) bool {
	v := h.Get(t.Field)
	if t.Field <= OriginOffset {
		v = h.Get(OriginTopic)
	}
	return v != nil && v.Spec.Dialect == t.Dialect
}

// OnlyForeign reports whether another framework's header supplies f and none of the scheduler's own headers does.
func (h *History) OnlyForeign(f Field) bool {
	t := h.Get(f)
	return t != nil && t.Spec.Dialect != Native && !(f <= OriginOffset && h.HasNativeOrigin())
}

// HasNativeOrigin reports whether the record has original-topic, original-partition or original-offset.
func (h *History) HasNativeOrigin() bool {
	for f := OriginTopic; f <= OriginOffset; f++ {
		if t := h.Get(f); t != nil && t.Spec.rank < NativeOriginSpecs {
			return true
		}
	}
	return false
}

// HasForeignOrigin reports whether the record's original topic is known only from another framework's header.
func (h *History) HasForeignOrigin() bool {
	t := h.Get(OriginTopic)
	return t != nil && t.Spec.Dialect != Native
}
