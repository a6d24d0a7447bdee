package delay

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"delay-scheduler/delay/internal/dialect"
	"delay-scheduler/delay/internal/stacktrace"
)

// Letter holds the decoded headers of a dead letter, whichever framework wrote it. A missing or unreadable field
// has its zero value, or -1 if zero is valid for the field. Each string is one printable line of bounded length.
type Letter struct {
	Reason Reason // why it was dead-lettered; consumers may write reasons of their own
	Detail string
	// Class and Message describe the newest failure. An exception that only wraps another is replaced by its root cause.
	Class, Message string
	Died           int64 // when it was dead-lettered, in epoch ms: dlq-time, else the record's timestamp
	FirstFailure   int64 // epoch ms
	Attempts       int32 // failed attempts; -1 if unknown
	// TargetGroup is the consumer group to which a replay is delivered, from the target-group header.
	// A group in another framework's header is ignored, because such a group has no redelivery topic.
	TargetGroup string
	Born        Position // where the record was originally produced
	Route       Route
	Previous    Position // where the record was before the dead-letter topic
	Pointer     Position // where the full record is, if it was too large for the DLQ (see Message.Pointer)
	// Replays counts the record's earlier replays. ReplayedFrom and ReplayedAt describe the latest one.
	Replays      int32
	ReplayedFrom Position
	ReplayedAt   int64 // epoch ms
}

const maxReason = 64

// LatestTime is the last millisecond of the year 9999 UTC, in epoch ms.
const LatestTime = 253_402_300_799_999

// ReadLetter reads the headers of a dead letter.
func ReadLetter(rec *Record) Letter {
	var h history
	h.read(rec.Headers)
	h.dropOwnError()
	return h.letter(rec)
}

// Dated reports whether a dead letter has a valid dlq-time header.
func Dated(rec *Record) bool {
	var h history
	h.Add(dialect.Lookup(keyDLQTime), Find(rec.Headers, HeaderDLQTime))
	return h.date(dialect.DLQTime) != 0
}

func (h *history) letter(rec *Record) Letter {
	c := h.cause()
	l := Letter{
		Reason:       h.reason(),
		Detail:       detailLine(c.detail),
		Class:        textLine(c.Class, stacktrace.MaxClass),
		Message:      textLine(c.Message, stacktrace.MaxMessage),
		Died:         h.deadLetteredAt(rec),
		FirstFailure: h.date(dialect.FirstFailure),
		Attempts:     h.attempts(),
		Born:         h.originPosition(),
		Route:        h.route(rec),
		Previous:     h.previous(),
		Replays:      h.replays(),
		ReplayedFrom: h.position(dialect.ReplayedFrom),
		ReplayedAt:   h.date(dialect.ReplayTime),
	}
	l.TargetGroup = h.group()
	if rec.Value == nil {
		l.Pointer = h.position(dialect.DLQPointer)
	}
	return l
}

// group returns the target-group header. Groups in other frameworks' headers are ignored: they have no redelivery topic.
func (h *history) group() string {
	if t := h.Get(dialect.Group); t != nil && t.Spec.Dialect == dialect.Native {
		return h.line(dialect.Group, maxTopicName)
	}
	return ""
}

// deadLetteredAt returns the dlq-time header, or else the record's timestamp, in epoch ms; 0 if neither is valid.
func (h *history) deadLetteredAt(rec *Record) int64 {
	if at := h.date(dialect.DLQTime); at != 0 || rec.Timestamp < 0 || rec.Timestamp > LatestTime {
		return at
	}
	return rec.Timestamp
}

func (h *history) attempts() int32 { return max(h.count(dialect.Failures), h.count(dialect.LastRetry)) }

// reason returns the dlq-reason header. It does not allocate for a known reason.
func (h *history) reason() Reason {
	if t := h.Get(dialect.DLQReason); t != nil {
		for _, r := range reasons {
			if string(t.Bytes) == string(r) {
				return r
			}
		}
	}
	return Reason(h.line(dialect.DLQReason, maxReason))
}

func (h *history) line(f dialect.Field, limit int) string { return textLine(h.Values[f].Bytes, limit) }

func textLine(text []byte, limit int) string {
	// Pass one byte more than limit, so that oneLine sees that the text is too long and marks it as truncated.
	return oneLine(string(text[:min(len(text), limit+1)]), limit)
}

// detailLine returns the dlq-detail header without the topic/partition/offset at its end, so that dead letters
// with the same cause get the same text.
func detailLine(detail []byte) string {
	text := textLine(detail, maxDetail)
	if i := strings.LastIndex(text, readAt); i >= 0 {
		if p, err := ParsePosition(text[i+len(readAt):]); err == nil && p.Offset >= 0 {
			return text[:i]
		}
	}
	return text
}

// count returns the number in a counter header, or -1 if it is missing or unreadable. A retry counter is
// converted to a number of failures (see dialect.Spec.Bias).
func (h *history) count(f dialect.Field) int32 {
	t := h.Get(f)
	if t == nil {
		return -1
	}
	n, kind, ref := countOf(t)
	if ref != nil {
		return -1
	}
	return int32(min(max(saturated(n, kind)-t.Spec.Bias, 0), math.MaxInt32))
}

// replays returns how often the record was replayed. A record with replay headers but no count was replayed once.
func (h *history) replays() int32 {
	n := max(h.count(dialect.ReplayCount), 0)
	if n == 0 && (h.Get(dialect.ReplayedFrom) != nil || h.Get(dialect.ReplayTime) != nil) {
		return 1
	}
	return n
}

// date returns a time field in epoch ms, or 0 if it is missing or invalid.
func (h *history) date(f dialect.Field) int64 {
	t := h.Get(f)
	if t == nil {
		return 0
	}
	at, kind, ref := timeOf(t)
	if ref != nil || kind != whole || at > LatestTime {
		return 0
	}
	return at
}

// position parses the header for f as topic/partition/offset. It returns the zero Position if the header is missing.
func (h *history) position(f dialect.Field) Position {
	t := h.Get(f)
	if t == nil || len(t.Bytes) > maxPosition {
		return Position{}
	}
	p, _ := ParsePosition(string(t.Bytes))
	return p
}

// originPosition returns where the record was originally produced, as far as its headers say.
func (h *history) originPosition() Position {
	topic := h.Get(dialect.OriginTopic)
	if topic == nil || len(topic.Bytes) > maxTopicName {
		return Position{}
	}
	p := Position{Topic: string(topic.Bytes), Partition: -1, Offset: -1}
	if !ValidTopic(p.Topic) {
		return Position{}
	}
	partition, offset := h.originNumbers()
	if partition >= 0 && partition <= math.MaxInt32 && offset >= 0 {
		p.Partition = int32(partition)
		p.Offset = offset
	}
	return p
}

// previous returns where the record was read before it was dead-lettered, from the dlq-detail, dlq-pointer or previous-topic header.
func (h *history) previous() Position {
	if t := h.Get(dialect.DLQDetail); t != nil {
		end := t.Bytes[max(0, len(t.Bytes)-len(readAt)-maxPosition):]
		if i := bytes.LastIndex(end, []byte(readAt)); i >= 0 {
			if p, err := ParsePosition(string(end[i+len(readAt):])); err == nil {
				return p
			}
		}
	}
	previous := h.position(dialect.PreviousTopic)
	// The scheduler's pointer gives the position that its dead letter would have in dlq-detail.
	if at := h.position(dialect.DLQPointer); !at.IsZero() && at.Topic != previous.Topic && at != h.originPosition() {
		return at
	}
	return previous
}

// NumberIn decodes the binary value of a numeric failure header, such as Spring Kafka's original offset. It
// returns false if the value is text, or if the header is not a known numeric one.
func NumberIn(h Header) (int64, bool) {
	t := dialect.Lookup(h.Key)
	switch {
	case t == nil || t.Encoding == dialect.Text:
		return 0, false
	case t.Field <= dialect.OriginOffset && printable(h.Value): // see originNumbers
		return 0, false
	case t.Encoding != dialect.Decimal:
		n, kind := readBigEndian(h.Value)
		return n, kind == whole
	case printable(h.Value):
		return 0, false
	}
	n, kind := readInteger(h.Value)
	return n, kind == whole
}

// Envelope decodes the fields of a dead letter on demand, so that a scan can filter cheaply. Reuse one
// Envelope for a whole scan: it caches header names and error classes, which mostly repeat within a
// topic.
type Envelope struct {
	rec     *Record
	history history
	why     cause
	whyRead bool
	names   [envelopeHeaders]knownHeader // the previous record's header names, by position
	classes map[string]string            // printable error classes, by raw value
}

type knownHeader struct {
	name string
	spec *dialect.Spec // nil if the header is not one of the known failure headers
}

const (
	envelopeHeaders = 48
	envelopeClasses = 1000
	envelopeName    = 64
)

// Take points the Envelope at rec, which must not change until the next call.
func (e *Envelope) Take(rec *Record) {
	e.rec = rec
	e.history = history{}
	e.whyRead = false
	for i := range rec.Headers {
		h := &rec.Headers[i]
		if i >= len(e.names) || len(h.Key) > envelopeName {
			e.history.add(h)
			continue
		}
		known := &e.names[i]
		if known.name != string(h.Key) {
			known.name = string(h.Key)
			known.spec = dialect.Lookup(h.Key)
		}
		if known.spec != nil && h.Value != nil {
			e.history.Add(known.spec, h.Value)
		}
	}
	e.history.dropOwnError()
}

// cause returns the error for which the current record was dead-lettered. It parses the stack trace only once.
func (e *Envelope) cause() *cause {
	if !e.whyRead {
		e.why = e.history.cause()
		e.whyRead = true
	}
	return &e.why
}

// Letter decodes all fields of the dead letter.
func (e *Envelope) Letter() Letter { return e.history.letter(e.rec) }

// Home returns the record's original topic and the consumer group in which it failed.
func (e *Envelope) Home() (topic, group string) {
	return e.history.originPosition().Topic, e.history.group()
}

// DeadLetteredAt returns when the record was dead-lettered, in epoch ms (see Letter.Died).
func (e *Envelope) DeadLetteredAt() int64 { return e.history.deadLetteredAt(e.rec) }

// Reason returns why the record was dead-lettered.
func (e *Envelope) Reason() Reason { return e.history.reason() }

// Attempts returns the number of failed attempts, or -1 if it is unknown.
func (e *Envelope) Attempts() int32 { return e.history.attempts() }

// Detail returns the dlq-detail header as one line, which explains why the record was dead-lettered.
func (e *Envelope) Detail() string { return detailLine(e.cause().detail) }

// Message returns the error message of the newest failure.
func (e *Envelope) Message() string { return textLine(e.cause().Message, stacktrace.MaxMessage) }

// Class returns the error class of the newest failure.
func (e *Envelope) Class() string {
	raw := e.cause().Class
	class, known := e.classes[string(raw)]
	if known {
		return class
	}
	class = textLine(raw, stacktrace.MaxClass)
	if len(e.classes) < envelopeClasses && len(raw) <= stacktrace.MaxClass {
		if e.classes == nil {
			e.classes = map[string]string{}
		}
		e.classes[string(raw)] = class
	}
	return class
}

// AppendCause appends a cache key for the error to b. Dead letters with equal keys have equal Reason, Class, Message and Detail.
func (e *Envelope) AppendCause(b []byte) []byte {
	c := e.cause()
	for _, part := range [...]struct {
		text  []byte
		limit int
	}{{e.history.Values[dialect.DLQReason].Bytes, maxReason}, {c.Class, stacktrace.MaxClass}, {c.Message, stacktrace.MaxMessage}} {
		text := part.text[:min(len(part.text), part.limit+1)] // the same truncation as in textLine
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	if bytes.Contains(c.detail, []byte(readAt)) {
		return append(append(b, 1), e.Detail()...) // Detail removes the "read at" position, which differs for each record
	}
	return append(append(b, 0), c.detail[:min(len(c.detail), maxDetail+1)]...)
}

// history wraps a record's failure headers (dialect.History) with methods that parse their values.
type history struct{ dialect.History }

func (h *history) read(headers []Header) { h.readAs(headers, new(numbers)) }

// readAs collects a record's failure headers into h. The original reading (see Parser.Released) skips Kafka Streams headers. In
// the current reading, such a header sets n.Reread.
func (h *history) readAs(headers []Header, n *numbers) {
	*h = history{}
	for i := range headers {
		t := dialect.Lookup(headers[i].Key)
		if t == nil || n.released && t.Dialect == dialect.KafkaStreams || headers[i].Value == nil && !n.keepsNulls {
			continue
		}
		n.Reread = n.Reread || t.Dialect == dialect.KafkaStreams
		h.Add(t, headers[i].Value)
	}
}

func (h *history) add(header *Header) {
	if t := dialect.Lookup(header.Key); t != nil && header.Value != nil {
		h.Add(t, header.Value)
	}
}

// dropOwnError clears the error class and message if the class is a dead-letter reason, such as EXPIRED. Such a
// class comes from an earlier dead-lettering by the scheduler, not from a consumer's error.
func (h *history) dropOwnError() {
	t := h.Get(dialect.ErrorClass)
	if t != nil && slices.Contains(reasons[:], Reason(t.Bytes)) {
		h.Values[dialect.ErrorClass] = dialect.Value{}
		h.Values[dialect.ErrorMessage] = dialect.Value{}
	}
}

// countOf parses a header that holds a count, partition or offset. A number too large for int64 is not refused:
// the integerKind result is then overflow.
func countOf(t *dialect.Value) (int64, integerKind, *Refusal) {
	return countAs(t, &numbers{order: eitherOrder})
}

func countAs(t *dialect.Value, as *numbers) (int64, integerKind, *Refusal) {
	if t.Spec.Encoding == dialect.Decimal {
		return as.count(t.Spec.Name, t.Bytes)
	}
	n, kind := readBigEndian(t.Bytes)
	if kind == unreadable {
		return 0, kind, notBigEndian(t)
	}
	return n, kind, checkCount(t.Spec.Name, n)
}

// numberOf returns a header's number, or -1 if it is missing or unreadable. A retry counter is converted to a count of failures.
func numberOf(t *dialect.Value) int64 {
	if t == nil || t.Spec.Encoding == dialect.Text {
		return -1
	}
	n, kind, ref := countOf(t)
	if ref != nil || kind != whole {
		return -1
	}
	return max(n-t.Spec.Bias, 0)
}

// originNumbers returns the original partition and offset, each -1 if it is missing or unreadable.
//
// Hand-written consumers put text into the headers that Spring fills with binary. Spring's values are never printable: that would
// take a partition above 500 million. A shorter binary value can look like digits, so the two are text only together.
func (h *history) originNumbers() (partition, offset int64) {
	p := h.Origin(dialect.OriginPartition)
	o := h.Origin(dialect.OriginOffset)
	isBinary := func(t *dialect.Value) bool { return t != nil && !printable(t.Bytes) }
	if isBinary(p) || isBinary(o) {
		return numberOf(p), numberOf(o)
	}
	return decimalOf(p), decimalOf(o)
}

// decimalOf is like numberOf, but reads the header like the scheduler's own, whatever its framework's encoding.
func decimalOf(t *dialect.Value) int64 {
	if t == nil {
		return -1
	}
	n, kind := readInteger(t.Bytes)
	if kind != whole || n < 0 {
		return -1
	}
	return n
}

// timeOf parses a header that holds a time, to epoch ms. A number too large for int64 is not refused:
// the integerKind result is then overflow.
func timeOf(t *dialect.Value) (int64, integerKind, *Refusal) {
	return timeAs(t, &numbers{order: eitherOrder})
}

func timeAs(t *dialect.Value, as *numbers) (int64, integerKind, *Refusal) {
	if t.Spec.Encoding == dialect.Decimal {
		return as.time(t.Spec.Name, t.Bytes)
	}
	n, kind := readBigEndian(t.Bytes)
	if kind == unreadable {
		return 0, kind, notBigEndian(t)
	}
	return n, kind, checkTime(t.Spec.Name, n, kind)
}

func notBigEndian(t *dialect.Value) *Refusal {
	return malformed(t.Spec.Name + " " + show(t.Bytes) + " is no big-endian integer of 1 to 8 bytes")
}

// readBigEndian parses an integer written by Java's ByteBuffer or BigInteger. A single byte is
// unsigned, as in the attempts header of older Spring Kafka versions.
func readBigEndian(v []byte) (int64, integerKind) {
	switch n := len(v); {
	case n == 0 || n > 8:
		return 0, unreadable
	case n == 1:
		return int64(v[0]), whole
	default:
		var b [8]byte
		copy(b[8-n:], v)
		free := 64 - 8*n
		return int64(binary.BigEndian.Uint64(b[:])) << free >> free, whole
	}
}

// checkBare refuses a retry that has no failure headers, neither the scheduler's nor another framework's. It also
// refuses a dead letter from a Kafka share group. The broker writes those without the failed record's own headers,
// so the retry count would be lost at every failure.
func checkBare(h *dialect.History) *Refusal {
	switch {
	case !h.Foreign:
		return malformedHere("the record carries none of our headers and the source does not accept bare records (retry.accept_bare)")
	case h.Values[dialect.OriginTopic].Spec != nil && h.Values[dialect.OriginTopic].Spec.Dialect == dialect.ShareGroup:
		return malformedHere("the dead letter of a share group has none of the record's headers, so its retries are not counted, " +
			"and the source does not accept bare records (retry.accept_bare)")
	}
	return nil
}

// checkPayload refuses a dead letter from a Kafka share group if it has the failed record's position but no
// payload. Forwarding it would deliver an empty record in place of the failed one.
func checkPayload(h *dialect.History, rec *Record) *Refusal {
	if t := h.Values[dialect.OriginTopic].Spec; rec.Key != nil || rec.Value != nil || t == nil || t.Dialect != dialect.ShareGroup {
		return nil
	}
	return malformedHere("the dead letter of a share group has neither key nor value, since its group is not configured " +
		"to copy them (errors.deadletterqueue.copy.record.enable)")
}

// Route says whether a dead letter should be replayed somewhere other than its original topic.
type Route struct {
	// Target is the target-topic header, to which a replay goes instead of the original topic. It may be empty.
	Target string `json:"target_topic,omitempty"`
	// Doubt, if set, says why the replay destination (Target, or else the original topic) cannot be trusted.
	Doubt string `json:"target_doubt,omitempty"`
}

// Route returns where the dead letter should be replayed, if that is not its original topic, and any reason
// to distrust the destination.
func (e *Envelope) Route() Route { return e.history.route(e.rec) }

// letterConflict describes how a dead letter's headers disagree about its original topic, or returns "". For a dead
// letter that the scheduler wrote, it also compares the headers with the source topic that the record came from.
func (h *history) letterConflict(rec *Record) string {
	p := h.previous()
	if p.Topic == "" || p.Offset < 0 {
		return describeConflict(h.Conflict(rec.Topic, false))
	}
	why := describeConflict(h.Conflict(p.Topic, false))
	if t := h.Get(dialect.DLQDetail); why == "" && t != nil {
		// The headers agree with each other, but may contradict the source's business_topic setting, which this code cannot see.
		// If they did, the scheduler described the conflict in the dlq-detail header, so take the text from there.
		if found, _, ok := bytes.Cut(t.Bytes, []byte(conflictAdvice)); ok {
			return oneLine(string(found), maxDetail)
		}
	}
	return why
}

func (h *history) route(rec *Record) Route {
	conflict := h.letterConflict(rec)
	value := Find(rec.Headers, HeaderTargetTopic)
	// In a dead letter that another framework wrote, a target-topic header is left over from an earlier delivery. Ignore it.
	leftover := h.Get(dialect.DLQReason) == nil && (conflict != "" || !h.HasNativeOrigin())
	if len(value) == 0 || leftover || h.returnsToSource() {
		return Route{Doubt: conflict}
	}
	r := Route{Target: oneLine(string(shorten(value, maxTopicName+1)), maxTopicName)}
	if r.Target == h.originPosition().Topic && h.group() == "" && conflict == "" {
		return Route{}
	}
	switch reason := h.reason(); {
	case r.Target != string(value) || !ValidTopic(r.Target) || strings.HasPrefix(r.Target, "__"):
		r.Doubt = HeaderTargetTopic + " " + show(value) + " is illegal or internal"
	case reason == ReasonTargetRefused, reason == ReasonLoop, reason == ReasonMalformedHeader, reason == ReasonDelayOutOfRange:
		// The scheduler refused this record. A replay straight to its target would bypass targets.allow and the due time.
		r.Doubt = "the request for " + HeaderTargetTopic + " " + show(value) + " was refused with " + string(reason)
	}
	return r
}

// returnsToSource reports whether the record was dead-lettered straight from its delay topic, without a
// delivery. Such a record is replayed to the delay topic, so that the scheduler checks its due time and target.
func (h *history) returnsToSource() bool {
	origin := h.originPosition().Topic
	if previous := h.previous(); origin == "" || previous.Offset >= 0 && previous.Topic != "" && previous.Topic != origin {
		return false
	}
	if _, role := Locate(origin); role != RoleBusiness {
		return role == RoleDelay
	}
	return h.neverForwarded(origin) && h.reason() != ReasonMaxRetryExceeded
}

// conflictAdvice is the fix that dlq-detail suggests when a record's headers disagree about its original topic.
const conflictAdvice = ": do not copy failure headers to other records, or set " + HeaderTargetTopic

// conflict describes how a record's headers disagree about its original topic, or returns "". The parameter topic is where
// the record was read. If r.BusinessTopic is set, the headers are compared with that topic instead.
func (r *Rules) conflict(h *dialect.History, topic string) string {
	if r.BusinessTopic == "" {
		return describeConflict(h.Conflict(topic, false))
	}
	return describeConflict(h.Conflict(r.BusinessTopic, true))
}

// describeConflict names two headers that disagree about a record's origin. It returns "" for nils.
func describeConflict(a, b *dialect.Value) string {
	if a == nil {
		return ""
	}
	return a.Spec.Name + " " + show(a.Bytes) + " conflicts with " + b.Spec.Name + " " + show(b.Bytes)
}

// Dialect is the set of headers with which another framework, such as Spring Kafka, describes a failed record.
// When a retry or dead letter lacks the scheduler's own ("native") headers, those of any dialect are read instead.
type Dialect uint8

// The dialects that the scheduler can write in addition to its own headers (see Rules.Dialect).
const (
	NoDialect         = Dialect(dialect.Native) // the scheduler's own headers only
	Dotted            = Dialect(dialect.Dotted)
	SpringKafka       = Dialect(dialect.SpringKafka)
	SpringCloudStream = Dialect(dialect.SpringCloudStream)
	KafkaConnect      = Dialect(dialect.KafkaConnect)
	SmallRye          = Dialect(dialect.SmallRye)
)

var dialectNames = [...]string{
	NoDialect: "", Dotted: "dotted", SpringKafka: "spring", SpringCloudStream: "spring-cloud-stream",
	KafkaConnect: "connect", SmallRye: "smallrye",
}

// DialectNamed returns the Dialect for a value of the dialect setting. The empty name gives NoDialect.
func DialectNamed(name string) (Dialect, bool) {
	for d, known := range dialectNames {
		if known == name {
			return Dialect(d), true
		}
	}
	return NoDialect, false
}

// Annotate adds the failure headers of framework d, such as Spring Kafka, with the values of the
// scheduler's own failure headers. It replaces existing headers of those names, and may reuse the slice.
func (d Dialect) Annotate(headers []Header) []Header {
	if d == NoDialect {
		return headers
	}
	headers = slices.DeleteFunc(headers, func(h Header) bool {
		t := dialect.Lookup(h.Key)
		return t != nil && t.OnDeadLetter && t.Dialect == dialect.ID(d)
	})
	var native history
	for i := range headers {
		if t := dialect.Lookup(headers[i].Key); t != nil && t.Dialect == dialect.Native && headers[i].Value != nil {
			native.Add(t, headers[i].Value)
		}
	}
	for i := range dialect.Specs {
		t := &dialect.Specs[i]
		v := native.Get(t.Field)
		switch {
		case !t.OnDeadLetter || t.Dialect != dialect.ID(d) || v == nil:
		case t.Encoding == dialect.Text:
			headers = append(headers, Header{Key: t.Key, Value: v.Bytes})
		case numberOf(v) >= 0:
			headers = append(headers, Header{Key: t.Key, Value: t.Append(nil, numberOf(v))})
		}
	}
	return headers
}

// ErrorClass returns the error class of a record's newest failure, or nil. The result shares memory with headers.
func ErrorClass(headers []Header) []byte {
	var h history
	h.read(headers)
	return h.Values[dialect.ErrorClass].Bytes
}
