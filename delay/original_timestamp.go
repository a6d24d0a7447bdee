package delay

import "strings"

// OriginalTimestamp returns the timestamp that a record had at its first delivery, in epoch ms. A retry or a replay has a new
// one in rec.Timestamp. readFrom is the topic that rec was read from.
//
// For a retry without an original-timestamp header, the result is the time of its first failure, which is the closest known.
func OriginalTimestamp(rec *Record, readFrom string) int64 {
	if !hasReturned(rec, readFrom) {
		return rec.Timestamp
	}
	if at, kind := readInteger(Find(rec.Headers, HeaderOriginalTimestamp)); kind == whole && at > 0 {
		return at
	}
	if at, kind, ref := readTime(HeaderFirstFailureTime, Find(rec.Headers, HeaderFirstFailureTime)); ref == nil && kind == whole {
		return at
	}
	return rec.Timestamp
}

// hasReturned tells a retry or a replay from a new record, which may have copied the headers of one.
func hasReturned(rec *Record, readFrom string) bool {
	if strings.HasSuffix(readFrom, redeliverySuffix) {
		return true
	}
	// A retry with target-group would have come through the redelivery topic.
	routed := Find(rec.Headers, HeaderTargetGroup) != nil && !isCopiedDeadLetter(rec.Headers)
	return !routed && string(Find(rec.Headers, HeaderOriginalTopic)) == readFrom
}

func isOriginalTimestamp(key []byte) bool { return string(key) == HeaderOriginalTimestamp }
