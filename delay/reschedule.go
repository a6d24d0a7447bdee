package delay

import (
	"slices"
	"strconv"
)

// HeaderDelayRescheduled marks a copy of a pending record that has a new due time. It comes just before delay-carry,
// and holds the offset of the record that was rescheduled. On a dead letter it is renamed HeaderDLQRescheduled.
const (
	HeaderDelayRescheduled = "delay-rescheduled"
	HeaderDLQRescheduled   = "dlq-rescheduled"
)

// verdictRequest is both the key and the delay-cancel value of the record that VerdictRequest builds.
const verdictRequest = "delay-scheduler/verdict-request"

// RescheduledCopyOf is like CopyOf, but the copy has a new due time, in epoch ms. The copy keeps the record's delay-id
// and attempt count. max_delay still counts from the original's time, so check the copy with a Parser before writing it.
//
// First write a VerdictRequest to the partition and wait for the commit that answers it. Later commits then
// say whether the copy has replaced its original.
func RescheduledCopyOf(rec *Record, topicID [16]byte, due int64) Outgoing {
	first := *rec
	if c, ok := copyIn(rec); ok {
		first = c.firstOf(rec)
	}
	first.Headers = slices.DeleteFunc(slices.Clone(first.Headers), func(h Header) bool {
		key := string(h.Key)
		return key == HeaderNextRetryTime || key == HeaderDeliverAt || key == HeaderDelayMS || key == HeaderDelayRescheduled
	})
	first.Headers = appendText(first.Headers, HeaderDeliverAt, strconv.FormatInt(due, 10))
	first.Headers = appendText(first.Headers, HeaderDelayRescheduled, strconv.FormatInt(rec.Offset, 10))
	return Copy{
		TopicID: topicID, Partition: rec.Partition, Of: rec.Offset,
		First: first.Offset, Timestamp: max(first.Timestamp, -1), AppendTime: first.AppendTime,
	}.record(&first, first.Headers)
}

// IsRescheduled reports whether rec was made by RescheduledCopyOf, or is a later copy of such a record.
func IsRescheduled(rec *Record) bool {
	h := rec.Headers
	n := len(rec.Headers)
	return n >= 2 && endsWithCarry(h) && string(h[n-2].Key) == HeaderDelayRescheduled
}

// ChangesDue reports whether rec, a copy of a pending record, was written to give that record a new due time. c is rec's parsed
// delay-carry header. The result is false if rec is only a plain copy of a record that was rescheduled earlier.
func (c Copy) ChangesDue(rec *Record) bool {
	if !IsRescheduled(rec) {
		return false
	}
	of, kind := readDecimal(rec.Headers[len(rec.Headers)-2].Value)
	return kind == whole && of == c.Of
}

// VerdictRequest returns a record that makes the scheduler commit its partition at once. Later commits then
// also say whether each copy of a pending record has replaced its original (see offset.Set.Answers). The
// record is a cancel of a reserved name, so it has no other effect.
func VerdictRequest(topic string) Outgoing {
	return Outgoing{Topic: topic, Key: []byte(verdictRequest), Headers: appendText(nil, HeaderDelayCancel, verdictRequest)}
}

// IsVerdictRequest reports whether rec was made by VerdictRequest.
func IsVerdictRequest(rec *Record) bool {
	return string(rec.Key) == verdictRequest && string(Find(rec.Headers, HeaderDelayCancel)) == verdictRequest
}
