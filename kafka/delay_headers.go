package kafka

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
)

// The scheduler refuses a time outside this range, which was probably made from a number in another unit.
var (
	earliestTime = time.UnixMilli(1e12)
	latestTime   = time.UnixMilli(delay.LatestTime)
)

// refusedHeaders are on no delivered record, so a caller who passes one means it. Dropping it would lose a name or a cancel.
var refusedHeaders = []string{
	delay.HeaderDelayName, delay.HeaderDelayCancel, delay.HeaderDelayExpiresAt, delay.HeaderDelayControl,
	delay.HeaderDelayCarry, delay.HeaderDelayRescheduled, delay.HeaderDelayChange,
	spec.HeaderCron, spec.HeaderEvery, spec.HeaderZone, spec.HeaderStart, spec.HeaderEnd,
	spec.HeaderMissed, spec.HeaderJitter, spec.HeaderPaused,
}

// droppedPrefixes begin the failure headers of other frameworks.
var droppedPrefixes = []string{
	"kafka_dlt-", "kafka_original-", "kafka_exception-", "retry_topic-", "springDeserializerException", "x-exception-",
	"__connect.errors.", "__streams.errors.", "__dlq.errors.", "dead-letter-", "delayed-retry-",
}

// isDropped reports whether a header describes one record's delivery or failure, and so would misroute or miscount another.
func isDropped(name string) bool {
	switch name {
	case delay.HeaderOriginTime:
		return false
	case spec.HeaderTime, spec.HeaderSkipped:
		return true
	}
	return delay.IsReserved(name) || slices.ContainsFunc(droppedPrefixes, func(p string) bool { return strings.HasPrefix(name, p) })
}

// headerBuilder collects the headers of a new record, and the first error in their values.
type headerBuilder struct {
	headers []delay.Header
	err     error
}

// ownHeaders begins with copies of a caller's headers, and of the trace of cause, which may be nil.
func ownHeaders(own []delay.Header, cause *delay.Record) headerBuilder {
	h := headerBuilder{headers: make([]delay.Header, 0, len(own)+3)} // Most records get a target, a delay and a name.
	for _, header := range own {
		name := string(header.Key)
		switch {
		case header.Key == nil:
			h.fail(errors.New("a header has no name: set its Key"))
		case slices.Contains(refusedHeaders, name):
			h.fail(fmt.Errorf("the header %q is reserved: use the field or the method that writes it", name))
		case !isDropped(name):
			h.add(name, bytes.Clone(header.Value))
		}
	}
	if cause != nil && delay.Find(own, "traceparent") == nil {
		h.addTrace(cause.Headers)
	}
	return h
}

func (h *headerBuilder) addTrace(from []delay.Header) {
	for _, name := range []string{"traceparent", "tracestate"} {
		value := delay.Find(from, name)
		if value == nil {
			return // A tracestate means nothing without its traceparent.
		}
		h.add(name, bytes.Clone(value))
	}
}

func (h *headerBuilder) fail(err error) { h.err = cmp.Or(h.err, err) }

func (h *headerBuilder) add(name string, value []byte) {
	h.headers = append(h.headers, delay.Header{Key: []byte(name), Value: value})
}

// addText adds a header unless its value is empty.
func (h *headerBuilder) addText(name, value string) {
	if value != "" {
		h.add(name, []byte(value))
	}
}

// addDuration adds milliseconds, rounded up so that nothing is early.
func (h *headerBuilder) addDuration(name string, d time.Duration, suffix string) {
	if d < 0 {
		h.fail(fmt.Errorf("the duration %v for %s is negative: pass 0 or more", d, name))
	}
	ms := d.Milliseconds()
	if d%time.Millisecond > 0 {
		ms++
	}
	h.addText(name, strconv.FormatInt(ms, 10)+suffix)
}

// addTime adds epoch milliseconds, rounded down.
func (h *headerBuilder) addTime(name string, t time.Time) {
	if t.Before(earliestTime) || t.Truncate(time.Millisecond).After(latestTime) {
		h.fail(fmt.Errorf("the time %v for %s is not between September 2001 and the year 9999: check that it is set, and its unit", t.UTC(), name))
	}
	h.addText(name, strconv.FormatInt(t.UnixMilli(), 10))
}

// roundUp returns the first whole millisecond that is not before t.
func roundUp(t time.Time) time.Time { return t.Add(time.Millisecond - 1).Truncate(time.Millisecond) }
