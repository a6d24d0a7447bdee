package delay

import (
	"slices"
	"strconv"
)

// HeaderDelayRescheduled precedes delay-carry in a copy that has a new due time. Its value is the offset of the record whose due
// time was changed. On a dead letter the header is renamed HeaderDLQRescheduled.
const (
	HeaderDelayRescheduled = "delay-rescheduled"
	HeaderDLQRescheduled   = "dlq-rescheduled"
)

// verdictRequest is both the key and the delay-cancel value of the record that VerdictRequest builds.
const verdictRequest = "delay-scheduler/verdict-request"

// RescheduledCopyOf is like CopyOf, but the copy is due at another time, in epoch ms. It keeps the record's
// delay-id and attempt count. max_delay still counts from the same time as for the original, so check the
// copy with a Parser before writing it.
//
// Before writing the copy, write a VerdictRequest and wait until the scheduler that owns the partition has
// committed its answer.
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
	h, n := rec.Headers, len(rec.Headers)
	return n >= 2 && endsWithCarry(h) && string(h[n-2].Key) == HeaderDelayRescheduled
}

// ChangesDue reports whether rec may have a different due time than the record at offset c.Of, from which it was
// copied. c is rec's delay-carry header. The result is false if rec only repeats a record that was rescheduled earlier.
func (c Copy) ChangesDue(rec *Record) bool {
	if !IsRescheduled(rec) {
		return false
	}
	of, kind := readDecimal(rec.Headers[len(rec.Headers)-2].Value)
	return kind == whole && of == c.Of
}

// VerdictRequest returns a record that asks the scheduler that owns its partition to commit now, and to say
// in later commits whether each copy of a pending record has replaced its original (see offset.Set.Answers).
// The record has the form of a cancel for a reserved name, so release 0.2.0 ignores it.
func VerdictRequest(topic string) Outgoing {
	return Outgoing{Topic: topic, Key: []byte(verdictRequest), Headers: appendText(nil, HeaderDelayCancel, verdictRequest)}
}

// IsVerdictRequest reports whether rec was made by VerdictRequest.
func IsVerdictRequest(rec *Record) bool {
	return string(rec.Key) == verdictRequest && string(Find(rec.Headers, HeaderDelayCancel)) == verdictRequest
}
