package main

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	retryCountHeader = "retry-count"
	// reasonHeader is a header that only the checker uses. It holds the dlq-reason that the record must get.
	reasonHeader = "expected-reason"

	targetRefused = "TARGET_REFUSED"
	exhausted     = "MAX_RETRY_EXCEEDED"
	expired       = "EXPIRED"
)

// deadLetterCauses maps each dead-letter reason to a header that provokes it. Appending the header is enough,
// because the scheduler uses a header's last value.
var deadLetterCauses = map[string]kgo.RecordHeader{
	targetRefused: text("target-topic", "__internal"),
	exhausted:     text(retryCountHeader, "99"),
	expired:       text("delay-expires-at", "1000000000000"),
}

func (c arrived) deadLetter() bool { return has(c.record, "dlq-reason") }

// expectedOnLetter returns the headers that the dead letter c must have: all of the producer's, in order, and then the scheduler's.
func expectedOnLetter(w sourceRecord, c arrived) []kgo.RecordHeader {
	rescheduled := len(w.versions) > 0 && has(c.record, "dlq-rescheduled")
	var out []kgo.RecordHeader
	for _, h := range w.record.Headers {
		switch {
		case h.Key == nameHeader:
			h.Key = "dlq-name"
		case h.Key == "delay-expires-at":
			h.Key = "dlq-expires-at"
		case h.Key == "delay-ms" && rescheduled:
			continue
		}
		out = append(out, h)
	}
	if rescheduled {
		out = append(out, text("deliver-at", fmt.Sprint(w.due)), anyValue(c, "dlq-rescheduled"))
	}
	if len(w.copies) > 0 && has(c.record, "dlq-carry") {
		out = append(out, anyValue(c, "dlq-carry"))
	}
	reason := cmp.Or(value(w.record, reasonHeader), expired) // A valid record can only expire.
	out = append(out, text("dlq-reason", reason), anyValue(c, "dlq-detail"), anyValue(c, "dlq-time"))
	return append(out, origin(w)...)
}

// origin returns the original-* headers. They must point to the record that the checker produced, even if the scheduler has since
// copied it within the source topic (carry).
func origin(w sourceRecord) []kgo.RecordHeader {
	return []kgo.RecordHeader{
		text("original-topic", w.record.Topic), text("original-partition", fmt.Sprint(w.partition)), text("original-offset", fmt.Sprint(w.offset)),
	}
}
