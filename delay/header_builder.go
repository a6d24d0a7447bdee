package delay

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The scheduler refuses a time outside this range, which was probably made from a number in another unit.
var (
	earliestTime = time.UnixMilli(1e12)
	latestTime   = time.UnixMilli(LatestTime)
)

// refusedHeaders are on no delivered record, so a caller who passes one means it. Dropping it would lose a name or a cancel.
var refusedHeaders = []string{
	HeaderDelayName, HeaderDelayCancel, HeaderDelayExpiresAt, HeaderDelayControl,
	HeaderDelayCarry, HeaderDelayRescheduled, HeaderDelayChange,
	HeaderScheduleCron, HeaderScheduleEvery, HeaderScheduleZone, HeaderScheduleStart, HeaderScheduleEnd,
	HeaderScheduleMissed, HeaderScheduleJitter, HeaderSchedulePaused,
}

// droppedPrefixes begin the failure headers of other frameworks.
var droppedPrefixes = []string{
	"kafka_dlt-", "kafka_original-", "kafka_exception-", "retry_topic-", "springDeserializerException", "x-exception-",
	"__connect.errors.", "__streams.errors.", "__dlq.errors.", "dead-letter-", "delayed-retry-",
}

// isDropped reports whether a header describes one record's delivery or failure, and so would misroute or miscount another.
func isDropped(name string) bool {
	switch name {
	case HeaderOriginTime:
		return false
	case HeaderScheduleTime, HeaderScheduleSkipped:
		return true
	}
	return IsReserved(name) || slices.ContainsFunc(droppedPrefixes, func(p string) bool { return strings.HasPrefix(name, p) })
}

// HeaderBuilder collects the headers of a new record, and the first error in their values. Delayed and kafka.Schedule share it.
type HeaderBuilder struct {
	Headers []Header
	Err     error
}

// NewHeaderBuilder begins with copies of a caller's headers, and of the trace of cause, which may be nil.
func NewHeaderBuilder(own []Header, cause *Record) HeaderBuilder {
	h := HeaderBuilder{Headers: make([]Header, 0, len(own)+3)} // Most records get a target, a delay and a name.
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
	if cause != nil && Find(own, "traceparent") == nil {
		h.addTrace(cause.Headers)
	}
	return h
}

func (h *HeaderBuilder) addTrace(from []Header) {
	for _, name := range []string{"traceparent", "tracestate"} {
		value := Find(from, name)
		if value == nil {
			return // A tracestate means nothing without its traceparent.
		}
		h.add(name, bytes.Clone(value))
	}
}

func (h *HeaderBuilder) fail(err error) { h.Err = cmp.Or(h.Err, err) }

func (h *HeaderBuilder) add(name string, value []byte) {
	h.Headers = append(h.Headers, Header{Key: []byte(name), Value: value})
}

// AddText adds a header unless its value is empty.
func (h *HeaderBuilder) AddText(name, value string) {
	if value != "" {
		h.add(name, []byte(value))
	}
}

// AddDuration adds milliseconds, rounded up so that nothing is early.
func (h *HeaderBuilder) AddDuration(name string, d time.Duration, suffix string) {
	if d < 0 {
		h.fail(fmt.Errorf("the duration %v for %s is negative: pass 0 or more", d, name))
	}
	ms := d.Milliseconds()
	if d%time.Millisecond > 0 {
		ms++
	}
	h.AddText(name, strconv.FormatInt(ms, 10)+suffix)
}

// AddTime adds epoch milliseconds, rounded down.
func (h *HeaderBuilder) AddTime(name string, t time.Time) {
	if t.Before(earliestTime) || t.Truncate(time.Millisecond).After(latestTime) {
		h.fail(fmt.Errorf("the time %v for %s is not between September 2001 and the year 9999: check that it is set, and its unit", t.UTC(), name))
	}
	h.AddText(name, strconv.FormatInt(t.UnixMilli(), 10))
}

// AddTimeRoundedUp adds the first epoch millisecond that is not before t, so that nothing is early.
func (h *HeaderBuilder) AddTimeRoundedUp(name string, t time.Time) {
	h.AddTime(name, t.Add(time.Millisecond-1).Truncate(time.Millisecond))
}
