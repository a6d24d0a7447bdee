package main

import (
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

// letterDiffers describes a wrong header of a dead letter, or returns "". The original-* headers must point to the record that
// the checker produced, even if the scheduler has since copied it within the source topic (carry).
func letterDiffers(w sourceRecord, c arrived) string {
	for key, want := range map[string]string{
		"dlq-reason": value(w.record, reasonHeader), "trace": value(w.record, "trace"), carryHeader: "",
		"original-topic": w.record.Topic, "original-partition": fmt.Sprint(w.partition), "original-offset": fmt.Sprint(w.offset),
	} {
		if got := value(c.record, key); got != want {
			return fmt.Sprintf("the dead letter's %s is %q, should be %q", key, got, want)
		}
	}
	return ""
}
