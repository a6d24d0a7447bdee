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

// verdictRequest is both the key and the delay-cancel value of a verdict request.
const verdictRequest = "delay-scheduler/verdict-request"

// RescheduledCopyOf is like CopyOf, but the copy is due at another time, in epoch ms. It keeps the record's delay-id and
// attempt count. max_delay still counts from the first record's base time, so parse the copy before writing it.
//
// Write it only after the partition's owner has answered a VerdictRequest.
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

// IsRescheduled reports whether rec was made by RescheduledCopyOf, or is a carried copy of such a record.
func IsRescheduled(rec *Record) bool {
	h, n := rec.Headers, len(rec.Headers)
	return n >= 2 && endsWithCarry(h) && string(h[n-2].Key) == HeaderDelayRescheduled
}

// ChangesDue reports whether rec, whose delay-carry header is c, may have another due time than the record at c.Of. That is
// false for a carried copy of a rescheduled record.
func (c Copy) ChangesDue(rec *Record) bool {
	if !IsRescheduled(rec) {
		return false
	}
	of, kind := readDecimal(rec.Headers[len(rec.Headers)-2].Value)
	return kind == whole && of == c.Of
}

// VerdictRequest returns a record that asks the owner of its partition to commit now, and to keep its verdicts on copies in
// later commits (see offset.Set.Answers). It is a cancel of a reserved name, so that release 0.2.0 ignores it.
func VerdictRequest(topic string) Outgoing {
	return Outgoing{Topic: topic, Key: []byte(verdictRequest), Headers: appendText(nil, HeaderDelayCancel, verdictRequest)}
}

// IsVerdictRequest reports whether rec was made by VerdictRequest.
func IsVerdictRequest(rec *Record) bool {
	return string(rec.Key) == verdictRequest && string(Find(rec.Headers, HeaderDelayCancel)) == verdictRequest
}
