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

// HeaderCarrier lets a tracing library read and write a record's headers. It implements OpenTelemetry's
// propagation.TextMapCarrier.
type HeaderCarrier struct {
	Headers *[]Header
}

// Get returns the value of the last header with this name that is not null, or "".
func (c HeaderCarrier) Get(name string) string { return string(Find(*c.Headers, name)) }

// Set replaces all headers with this name. It builds a new slice, because records may share the old one.
func (c HeaderCarrier) Set(name, value string) {
	others := slices.DeleteFunc(slices.Clone(*c.Headers), func(h Header) bool { return string(h.Key) == name })
	*c.Headers = append(others, Header{Key: []byte(name), Value: []byte(value)})
}

// Keys returns the names of the headers that are not null, each once.
func (c HeaderCarrier) Keys() []string {
	var names []string
	for _, h := range *c.Headers {
		if h.Value != nil {
			names = append(names, string(h.Key))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Delayed is a record to deliver later. All fields are optional.
//
// Its methods return what a kafka.DelayProducer would write, for a service with its own client, transaction or outbox. The result
// shares no memory with the input. Write it with acks=all and Java's partitioner, murmur2, or cancels miss their records. That is
// franz-go's default, sarama's NewMurmur2Partitioner and kafka-go's Murmur2Balancer.
type Delayed struct {
	Key, Value []byte // nil for a null
	// Name lets a later record with the same key and name replace or cancel this one. It needs a key, and has at most 256 bytes.
	Name string
	// ExpiresAt is when the record is dead-lettered if it has not been sent.
	ExpiresAt time.Time
	// Headers are the application's own. Failure and delivery headers, as on a consumed record, are left out.
	Headers []Header
	// Cause is the record being handled, whose traceparent and tracestate are passed on.
	Cause *Record
	// Source is the delay topic. Default: <target>-delay.
	Source string
}

// RecordAfter returns the record of kafka.DelayProducer.SendAfter, to be partitioned with murmur2.
func (d Delayed) RecordAfter(target string, after time.Duration) (Outgoing, error) {
	h := NewHeaderBuilder(d.Headers, d.Cause)
	h.AddText(HeaderTargetTopic, target)
	h.AddDuration(HeaderDelayMS, after, "")
	return d.record(target, h)
}

// RecordAt returns the record of kafka.DelayProducer.SendAt, to be partitioned with murmur2.
func (d Delayed) RecordAt(target string, at time.Time) (Outgoing, error) {
	h := NewHeaderBuilder(d.Headers, d.Cause)
	h.AddText(HeaderTargetTopic, target)
	h.AddTimeRoundedUp(HeaderDeliverAt, at)
	return d.record(target, h)
}

func (d Delayed) record(target string, h HeaderBuilder) (Outgoing, error) {
	if d.Name != "" {
		h.fail(d.CheckName())
		h.AddText(HeaderDelayName, d.Name)
	}
	if !d.ExpiresAt.IsZero() {
		h.AddTime(HeaderDelayExpiresAt, d.ExpiresAt)
	}
	source := d.source(target)
	if err := cmp.Or(CheckTopics(target, source), h.Err); err != nil {
		return Outgoing{}, fmt.Errorf("delay a record: %w", err)
	}
	return Outgoing{Topic: source, Key: bytes.Clone(d.Key), Value: bytes.Clone(d.Value), Headers: h.Headers}, nil
}

// CancelRecord returns the record of kafka.DelayProducer.Cancel, to be partitioned with murmur2.
func (d Delayed) CancelRecord(target string) (Outgoing, error) {
	source := d.source(target)
	if err := cmp.Or(CheckTopics(target, source), d.CheckName()); err != nil {
		return Outgoing{}, fmt.Errorf("cancel a record: %w", err)
	}
	var h HeaderBuilder
	h.AddText(HeaderDelayCancel, d.Name)
	return Outgoing{Topic: source, Key: bytes.Clone(d.Key), Headers: h.Headers}, nil
}

func (d Delayed) source(target string) string { return cmp.Or(d.Source, target+"-delay") }

// CheckName returns an error unless d has the Key and Name that a replacement or a cancel needs.
func (d Delayed) CheckName() error {
	switch {
	case d.Name == "" || len(d.Name) > MaxName:
		return fmt.Errorf("the record's name %.40q has %d bytes: use 1 to %d", d.Name, len(d.Name), MaxName)
	case d.Key == nil:
		return fmt.Errorf("the name %q needs a key, so that a cancel reaches the record's partition: set Key", d.Name)
	}
	return nil
}

// CheckTopics returns an error for the first name that Kafka does not allow for a topic.
func CheckTopics(topics ...string) error {
	for _, topic := range topics {
		if !ValidTopic(topic) {
			return fmt.Errorf("the topic %q is not valid: use 1 to 249 letters, digits, '.', '_' and '-'", topic)
		}
	}
	return nil
}

// The headers that define a schedule. Its runs do not have them.
const (
	HeaderScheduleCron   = "schedule-cron"
	HeaderScheduleEvery  = "schedule-every"
	HeaderScheduleZone   = "schedule-zone"
	HeaderScheduleStart  = "schedule-start"
	HeaderScheduleEnd    = "schedule-end"
	HeaderScheduleMissed = "schedule-missed"
	HeaderScheduleJitter = "schedule-jitter"
	HeaderSchedulePaused = "schedule-paused"
)

// The headers that a run gets.
const (
	HeaderScheduleTime    = "schedule-time"
	HeaderScheduleSkipped = "schedule-skipped"
)

// ScheduleTime returns the time for which a schedule's run was scheduled, in UTC and without jitter. It is the same in the run's
// duplicates and retries, so it identifies the run together with the key. It returns false if rec is not a run.
func ScheduleTime(rec *Record) (time.Time, bool) {
	ms, err := strconv.ParseInt(string(Find(rec.Headers, HeaderScheduleTime)), 10, 64)
	if err != nil || ms <= 0 {
		return time.Time{}, false
	}
	return time.UnixMilli(ms).UTC(), true
}
