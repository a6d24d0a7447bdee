// Package dialect maps the failure headers of the scheduler and of other frameworks to common
// fields. Specs lists the headers, and History collects those of one record. A History belongs to
// one goroutine; all other state is read-only.
package dialect

import (
	"bytes"
	"encoding/binary"
	"strconv"
)

// ID identifies a dialect: one framework's set of failure headers. Never renumber the IDs: offset commits store hashes of them.
type ID uint8

// The dialects, named after the frameworks that write them.
const (
	Native ID = iota // the scheduler's own headers
	Dotted
	SpringKafka
	SpringCloudStream
	KafkaConnect
	SmallRye
	// The remaining dialects are read but never written.
	SpringRetry   // Spring Kafka's retry topics
	SmallRyeRetry // SmallRye's retry topics
	ShareGroup    // written by brokers (KIP-1191)
	KafkaStreams  // KIP-1034
)

// Field is what a failure header states, such as the error class, whichever framework wrote the header.
type Field uint8

// The facts that failure headers can state about a record.
const (
	OriginTopic Field = iota // the topic to which the record was originally produced
	OriginPartition
	OriginOffset
	OriginTime     // the record's original timestamp
	OriginTimeType // CreateTime or LogAppendTime
	Group          // the consumer group in which it failed
	Failures       // failed attempts so far
	FirstFailure   // the time of the first failed attempt
	NextDue        // when the next attempt is due
	ErrorClass     // the error class of the newest failure
	ErrorMessage
	ErrorStack
	// The remaining fields are used only for dead letters.
	LastRetry     // the number of the last retry that was sent
	PreviousTopic // the topic that the record was in before
	DLQReason
	DLQDetail
	DLQTime
	DLQPointer  // the position of a record that was too large for the DLQ
	ReplayCount // how often the record has been replayed
	ReplayedFrom
	ReplayTime
	Other     // any other failure header; its value is not used
	NumFields // the number of fields
)

// Encoding is the format of a header's value.
type Encoding uint8

// The formats of header values.
const (
	Text    Encoding = iota
	Decimal          // parsed like the scheduler's own numeric headers
	// The binary encodings are those of Java's ByteBuffer and BigInteger. A header with one of these encodings
	// may have any length up to 8 bytes. Only an original partition and offset may be text instead.
	Int32
	Int64
	BigInteger
)

// Spec describes one failure header of one framework.
type Spec struct {
	Name     string
	Dialect  ID
	Field    Field
	Encoding Encoding
	// FirstWins says that if a record has several headers with this name, the first is used instead of the last. It
	// suits headers about the record's origin, in frameworks that append their headers again at each failure.
	FirstWins bool
	// Bias is subtracted from this header's retry count to get the number of failures. It is 1 for Spring
	// Kafka, whose header holds the number of the next attempt.
	Bias int64
	// OnDeadLetter is set if the scheduler writes this header on dead letters when a source selects the header's framework.
	OnDeadLetter bool

	Key  []byte // Name as bytes; read-only
	rank int    // index in Specs
}

// Append appends n to b in the header's encoding. It first adds Spec.Bias to n, to convert a number of failures to the retry
// count that the header's framework expects.
func (t *Spec) Append(b []byte, n int64) []byte {
	n += t.Bias
	switch t.Encoding {
	case Int32:
		return binary.BigEndian.AppendUint32(b, uint32(min(n, 1<<31-1)))
	case Int64:
		return binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return strconv.AppendInt(b, n, 10)
}

// Specs lists all known failure headers in order of precedence, so the scheduler's own headers come first.
var Specs = []Spec{
	{Name: "original-topic", Field: OriginTopic, OnDeadLetter: true},
	{Name: "original-partition", Field: OriginPartition, Encoding: Decimal, OnDeadLetter: true},
	{Name: "original-offset", Field: OriginOffset, Encoding: Decimal, OnDeadLetter: true},
	{Name: "initial-offset", Field: OriginOffset, Encoding: Decimal},
	{Name: "target-group", Field: Group},
	{Name: "retry-count", Field: Failures, Encoding: Decimal, OnDeadLetter: true},
	{Name: "first-failure-time", Field: FirstFailure, Encoding: Decimal},
	{Name: "last-error-class", Field: ErrorClass, OnDeadLetter: true},
	{Name: "last-error-msg", Field: ErrorMessage, OnDeadLetter: true},
	{Name: "error-stack", Field: ErrorStack, OnDeadLetter: true},
	{Name: "retry-attempt", Field: LastRetry, Encoding: Decimal, Bias: -1},
	{Name: "retry-excused", Field: Other},
	{Name: "previous-topic", Field: PreviousTopic},
	{Name: "dlq-reason", Field: DLQReason},
	{Name: "dlq-detail", Field: DLQDetail},
	{Name: "dlq-time", Field: DLQTime, Encoding: Decimal},
	{Name: "dlq-pointer", Field: DLQPointer},
	{Name: "replay-count", Field: ReplayCount, Encoding: Decimal},
	{Name: "replayed-from", Field: ReplayedFrom},
	{Name: "replay-time", Field: ReplayTime, Encoding: Decimal},

	{Name: "original.topic", Dialect: Dotted, Field: OriginTopic, FirstWins: true, OnDeadLetter: true},
	{Name: "original.partition", Dialect: Dotted, Field: OriginPartition, Encoding: Decimal, FirstWins: true, OnDeadLetter: true},
	{Name: "original.offset", Dialect: Dotted, Field: OriginOffset, Encoding: Decimal, FirstWins: true, OnDeadLetter: true},
	{Name: dottedCount, Dialect: Dotted, Field: Failures, Encoding: Decimal, OnDeadLetter: true},
	{Name: "error.timestamp", Dialect: Dotted, Field: FirstFailure, Encoding: Decimal, FirstWins: true, OnDeadLetter: true},
	{Name: "error.class", Dialect: Dotted, Field: ErrorClass, OnDeadLetter: true},
	{Name: "error.message", Dialect: Dotted, Field: ErrorMessage, OnDeadLetter: true},
	{Name: "previous.topic", Dialect: Dotted, Field: PreviousTopic},
	{Name: "replay.from-dlq", Dialect: Dotted, Field: ReplayedFrom},
	{Name: "replay.timestamp", Dialect: Dotted, Field: ReplayTime, Encoding: Decimal},

	// Spring Kafka's attempts header holds the number of the next attempt, counting the first delivery as 1.
	// Spring encodes timestamps with BigInteger.toByteArray.
	{Name: SpringAttempts, Dialect: SpringKafka, Field: Failures, Encoding: Int32, Bias: 1, OnDeadLetter: true},
	{Name: "retry_topic-original-timestamp", Dialect: SpringKafka, Field: FirstFailure, Encoding: BigInteger, FirstWins: true},
	{Name: SpringDue, Dialect: SpringKafka, Field: NextDue, Encoding: BigInteger},
	{Name: "kafka_original-topic", Dialect: SpringRetry, Field: OriginTopic, FirstWins: true},
	{Name: "kafka_original-partition", Dialect: SpringRetry, Field: OriginPartition, Encoding: Int32, FirstWins: true},
	{Name: "kafka_original-offset", Dialect: SpringRetry, Field: OriginOffset, Encoding: Int64, FirstWins: true},
	{Name: "kafka_original-timestamp", Dialect: SpringRetry, Field: Other, Encoding: Int64},
	{Name: "kafka_original-timestamp-type", Dialect: SpringRetry, Field: Other},
	// Spring wraps the listener's exception, so the cause's class is preferred.
	{Name: "kafka_exception-cause-fqcn", Dialect: SpringRetry, Field: ErrorClass},
	{Name: "kafka_exception-fqcn", Dialect: SpringRetry, Field: ErrorClass},
	{Name: "kafka_exception-message", Dialect: SpringRetry, Field: ErrorMessage},
	{Name: "kafka_exception-stacktrace", Dialect: SpringRetry, Field: ErrorStack},
	{Name: "kafka_dlt-original-topic", Dialect: SpringKafka, Field: OriginTopic, FirstWins: true, OnDeadLetter: true},
	{Name: "kafka_dlt-original-partition", Dialect: SpringKafka, Field: OriginPartition, Encoding: Int32, FirstWins: true, OnDeadLetter: true},
	{Name: "kafka_dlt-original-offset", Dialect: SpringKafka, Field: OriginOffset, Encoding: Int64, FirstWins: true, OnDeadLetter: true},
	{Name: "kafka_dlt-original-timestamp", Dialect: SpringKafka, Field: OriginTime, Encoding: Int64, FirstWins: true, OnDeadLetter: true},
	{Name: "kafka_dlt-original-timestamp-type", Dialect: SpringKafka, Field: OriginTimeType, FirstWins: true, OnDeadLetter: true},
	{Name: "kafka_dlt-original-consumer-group", Dialect: SpringKafka, Field: Group, OnDeadLetter: true},
	{Name: "kafka_dlt-exception-cause-fqcn", Dialect: SpringKafka, Field: ErrorClass, OnDeadLetter: true},
	{Name: "kafka_dlt-exception-fqcn", Dialect: SpringKafka, Field: ErrorClass, OnDeadLetter: true},
	{Name: "kafka_dlt-exception-message", Dialect: SpringKafka, Field: ErrorMessage, OnDeadLetter: true},
	{Name: "kafka_dlt-exception-stacktrace", Dialect: SpringKafka, Field: ErrorStack, OnDeadLetter: true},
	// Spring uses separate headers for a key that cannot be deserialised.
	{Name: "kafka_dlt-key-exception-fqcn", Dialect: SpringKafka, Field: ErrorClass},
	{Name: "kafka_dlt-key-exception-message", Dialect: SpringKafka, Field: ErrorMessage},
	{Name: "kafka_dlt-key-exception-stacktrace", Dialect: SpringKafka, Field: ErrorStack},
	// These two headers are listed so that a replay removes them. Spring fails any record that has them, even a valid one.
	{Name: "springDeserializerExceptionKey", Dialect: SpringKafka, Field: Other},
	{Name: "springDeserializerExceptionValue", Dialect: SpringKafka, Field: Other},

	{Name: "x-original-topic", Dialect: SpringCloudStream, Field: OriginTopic, FirstWins: true, OnDeadLetter: true},
	{Name: "x-original-partition", Dialect: SpringCloudStream, Field: OriginPartition, Encoding: Int32, FirstWins: true, OnDeadLetter: true},
	{Name: "x-original-offset", Dialect: SpringCloudStream, Field: OriginOffset, Encoding: Int64, FirstWins: true, OnDeadLetter: true},
	{Name: "x-original-timestamp", Dialect: SpringCloudStream, Field: OriginTime, Encoding: Int64, FirstWins: true, OnDeadLetter: true},
	{Name: "x-original-timestamp-type", Dialect: SpringCloudStream, Field: OriginTimeType, FirstWins: true, OnDeadLetter: true},
	{Name: "x-exception-fqcn", Dialect: SpringCloudStream, Field: ErrorClass, OnDeadLetter: true},
	{Name: "x-exception-message", Dialect: SpringCloudStream, Field: ErrorMessage, OnDeadLetter: true},
	{Name: "x-exception-stacktrace", Dialect: SpringCloudStream, Field: ErrorStack, OnDeadLetter: true},

	{Name: "__connect.errors.topic", Dialect: KafkaConnect, Field: OriginTopic, FirstWins: true, OnDeadLetter: true},
	{Name: "__connect.errors.partition", Dialect: KafkaConnect, Field: OriginPartition, Encoding: Decimal, FirstWins: true, OnDeadLetter: true},
	{Name: "__connect.errors.offset", Dialect: KafkaConnect, Field: OriginOffset, Encoding: Decimal, FirstWins: true, OnDeadLetter: true},
	{Name: "__connect.errors.exception.class.name", Dialect: KafkaConnect, Field: ErrorClass, OnDeadLetter: true},
	{Name: "__connect.errors.exception.message", Dialect: KafkaConnect, Field: ErrorMessage, OnDeadLetter: true},
	{Name: "__connect.errors.exception.stacktrace", Dialect: KafkaConnect, Field: ErrorStack, OnDeadLetter: true},
	{Name: "__connect.errors.connector.name", Dialect: KafkaConnect, Field: Other},
	{Name: "__connect.errors.task.id", Dialect: KafkaConnect, Field: Other},
	{Name: "__connect.errors.stage", Dialect: KafkaConnect, Field: Other},
	{Name: "__connect.errors.class.name", Dialect: KafkaConnect, Field: Other},

	// SmallRye prepends headers at each failure, so the last one gives the record's origin and the first its newest failure.
	// SmallRye's retry count is 0 after the first failure, hence the Bias of -1.
	{Name: SmallRyeCount, Dialect: SmallRye, Field: Failures, Encoding: Decimal, Bias: -1},
	{Name: "delayed-retry-first-processing-timestamp", Dialect: SmallRye, Field: FirstFailure, Encoding: Decimal},
	{Name: "delayed-retry-topic", Dialect: SmallRyeRetry, Field: OriginTopic},
	{Name: "delayed-retry-partition", Dialect: SmallRyeRetry, Field: OriginPartition, Encoding: Decimal},
	{Name: "delayed-retry-offset", Dialect: SmallRyeRetry, Field: OriginOffset, Encoding: Decimal},
	{Name: "delayed-retry-exception-class-name", Dialect: SmallRyeRetry, Field: ErrorClass, FirstWins: true},
	{Name: "delayed-retry-reason", Dialect: SmallRyeRetry, Field: ErrorMessage, FirstWins: true},
	{Name: "dead-letter-topic", Dialect: SmallRye, Field: OriginTopic, OnDeadLetter: true},
	{Name: "dead-letter-partition", Dialect: SmallRye, Field: OriginPartition, Encoding: Decimal, OnDeadLetter: true},
	{Name: "dead-letter-offset", Dialect: SmallRye, Field: OriginOffset, Encoding: Decimal, OnDeadLetter: true},
	{Name: "dead-letter-exception-class-name", Dialect: SmallRye, Field: ErrorClass, FirstWins: true, OnDeadLetter: true},
	{Name: "dead-letter-reason", Dialect: SmallRye, Field: ErrorMessage, FirstWins: true, OnDeadLetter: true},
	{Name: "delayed-retry-original-timestamp", Dialect: SmallRyeRetry, Field: Other, Encoding: Decimal},
	{Name: "delayed-retry-cause-class-name", Dialect: SmallRyeRetry, Field: Other},
	{Name: "delayed-retry-cause", Dialect: SmallRyeRetry, Field: Other},
	{Name: "dead-letter-cause-class-name", Dialect: SmallRye, Field: Other},
	{Name: "dead-letter-cause", Dialect: SmallRye, Field: Other},

	{Name: "__dlq.errors.topic", Dialect: ShareGroup, Field: OriginTopic},
	{Name: "__dlq.errors.partition", Dialect: ShareGroup, Field: OriginPartition, Encoding: Decimal},
	{Name: "__dlq.errors.offset", Dialect: ShareGroup, Field: OriginOffset, Encoding: Decimal},
	{Name: "__dlq.errors.group", Dialect: ShareGroup, Field: Group},
	{Name: "__dlq.errors.delivery.count", Dialect: ShareGroup, Field: Failures, Encoding: Decimal},
	{Name: "__dlq.errors.message", Dialect: ShareGroup, Field: ErrorMessage},

	{Name: "__streams.errors.topic", Dialect: KafkaStreams, Field: OriginTopic, FirstWins: true},
	{Name: "__streams.errors.partition", Dialect: KafkaStreams, Field: OriginPartition, Encoding: Decimal, FirstWins: true},
	{Name: "__streams.errors.offset", Dialect: KafkaStreams, Field: OriginOffset, Encoding: Decimal, FirstWins: true},
	{Name: "__streams.errors.exception", Dialect: KafkaStreams, Field: ErrorClass},
	{Name: "__streams.errors.message", Dialect: KafkaStreams, Field: ErrorMessage},
	{Name: "__streams.errors.stacktrace", Dialect: KafkaStreams, Field: ErrorStack},
}

// NativeOriginSpecs counts the first entries of Specs: original-topic, original-partition and original-offset.
const NativeOriginSpecs = 3

// The header names that code outside Specs refers to.
const (
	dottedCount    = "retry.count"
	SpringAttempts = "retry_topic-attempts"
	SpringDue      = "retry_topic-backoff-timestamp"
	SmallRyeCount  = "delayed-retry-count"
)

var byName = func() map[string]*Spec {
	named := make(map[string]*Spec, len(Specs))
	for i := range Specs {
		t := &Specs[i]
		t.Key = []byte(t.Name)
		t.rank = i
		named[t.Name] = t
	}
	return named
}()

// Counter returns the header in which framework d counts retries, or nil if the scheduler does not write that header.
func (d ID) Counter() *Spec {
	switch d {
	case Dotted:
		return byName[dottedCount]
	case SpringKafka:
		return byName[SpringAttempts]
	}
	return nil
}

// Lookup returns the Spec of a header name, or nil if it is not a failure header.
func Lookup(name []byte) *Spec { return byName[string(name)] }

// History is a record's failure history, collected from its headers in all dialects. It shares memory with the record.
type History struct {
	Values [NumFields]Value
	// Foreign is set if another framework's header describes the record's origin or a failure.
	Foreign  bool
	failedIn failedTopics
	// LastFailure is the last header that holds a failure time. Some consumers append such a header at each failure.
	LastFailure Value
}

// Value is the header from which a History takes one Field, such as the error class. Spec is nil if there is no such header.
type Value struct {
	Spec  *Spec
	Bytes []byte
}

// Add records one failure header. If several headers give the same Field, the one that comes first in Specs is used.
func (h *History) Add(t *Spec, value []byte) {
	h.Foreign = h.Foreign || t.Dialect != Native && t.Field < LastRetry
	if t.Field == OriginTopic || t.Field == PreviousTopic {
		h.failedIn.add(t, value)
	}
	switch {
	case t.Field == FirstFailure:
		h.LastFailure = Value{t, value}
	case t.Field == ErrorClass && t.Dialect == KafkaStreams: // Some versions write "class: message" here.
		value, _, _ = bytes.Cut(value, []byte(":"))
	}
	now := &h.Values[t.Field]
	if now.Spec == nil || t.rank < now.Spec.rank || t == now.Spec && !t.FirstWins {
		*now = Value{t, value}
	}
}

// Get returns the value of a field, or nil. h may be nil, as it is for sources without retries.
func (h *History) Get(f Field) *Value {
	if h == nil || h.Values[f].Spec == nil {
		return nil
	}
	return &h.Values[f]
}

// Origin returns the header with the record's original topic, partition or offset, as f selects, or nil. It ignores a
// partition or offset from a different framework than the topic, because that mix could point at an unrelated record.
func (h *History) Origin(f Field) *Value {
	topic := h.Get(OriginTopic)
	t := h.Get(f)
	if topic == nil || t == nil || t.Spec.Dialect != topic.Spec.Dialect {
		return nil
	}
	return t
}

// UsesDialectOf reports whether h took the value of t.Field from a header of the same framework as the header t.
func (h *History) UsesDialectOf(t *Spec) bool {
	v := h.Get(t.Field)
	if t.Field <= OriginOffset {
		v = h.Get(OriginTopic)
	}
	return v != nil && v.Spec.Dialect == t.Dialect
}

// OnlyForeign reports whether another framework's header supplies f and none of the scheduler's own headers does.
func (h *History) OnlyForeign(f Field) bool {
	t := h.Get(f)
	return t != nil && t.Spec.Dialect != Native && !(f <= OriginOffset && h.HasNativeOrigin())
}

// HasNativeOrigin reports whether the record has original-topic, original-partition or original-offset.
func (h *History) HasNativeOrigin() bool {
	for f := OriginTopic; f <= OriginOffset; f++ {
		if t := h.Get(f); t != nil && t.Spec.rank < NativeOriginSpecs {
			return true
		}
	}
	return false
}

// HasForeignOrigin reports whether the record's original topic is known only from another framework's header.
func (h *History) HasForeignOrigin() bool {
	t := h.Get(OriginTopic)
	return t != nil && t.Spec.Dialect != Native
}

// RedeliverySuffix ends the name of a consumer group's redelivery topic.
const RedeliverySuffix = "-redelivery"

// repartitionSuffix ends the name of a topic in which Kafka Streams regroups records. It is no retry topic, whatever else
// its name contains.
const repartitionSuffix = "-repartition"

// failedTopics holds the topics that a record's headers name as the place where it failed. The topics can differ
// if a service copied a failed record's headers to a new record, and the new record then failed too.
type failedTopics struct {
	appended  Value // the last header that names the topic of a failure, except those of the SmallRye framework
	prepended Value // the first such header of SmallRye, which puts new headers in front
	other     Value // the last such header of any framework, except the header original-topic
}

func (f *failedTopics) add(t *Spec, topic []byte) {
	repartition := t.Dialect == KafkaStreams && bytes.HasSuffix(topic, []byte(repartitionSuffix))
	retryTopic := !repartition && len(stem(topic)) < len(topic)
	if len(topic) == 0 || retryTopic {
		return // Skip empty names and retry topics, which several business topics may share.
	}
	claim := Value{t, topic}
	switch {
	case t.Dialect != SmallRye && t.Dialect != SmallRyeRetry:
		f.appended = claim
	case f.prepended.Spec == nil:
		f.prepended = claim
	}
	if t.Name != "original-topic" {
		f.other = claim
	}
}

// Conflict returns two headers that name different original topics for the record, or nils if the headers agree. topic is
// where the record was read, such as orders-retry. If business is true, it is the business topic instead, such as orders.
func (h *History) Conflict(topic string, business bool) (first, second *Value) {
	named := h.Get(OriginTopic)
	if named == nil {
		return nil, nil
	}
	origin := stem(named.Bytes)
	f := &h.failedIn
	for _, claim := range [...]*Value{&f.appended, &f.prepended, &f.other} {
		if claim.Spec == nil || belongsTo(claim.Bytes, origin) || bytes.Equal(claim.Bytes, named.Bytes) {
			continue
		}
		if claim != &f.other && h.failedElsewhere(claim) {
			return named, claim
		}
		here := stem([]byte(topic))
		confirmed := (business || len(here) < len(topic)) && belongsTo(claim.Bytes, here)
		// Otherwise there is no conflict if the record was read from its original topic or a related one, such as its retry topic.
		// If it was read from a topic that is not related to claim's topic either, only the newest headers (f.appended and
		// f.prepended) can conflict, because older ones may have been copied from another record.
		if belongsTo(here, origin) || !confirmed && (claim == &f.other || !h.namesAnotherRecord(claim)) {
			continue
		}
		return named, claim
	}
	return nil, nil
}

// failedElsewhere reports whether claim, the newest header, contradicts the origin wherever the record was read.
func (h *History) failedElsewhere(claim *Value) bool {
	named := h.Get(OriginTopic)
	if h.Origin(OriginOffset) == nil || belongsTo(named.Bytes, claim.Bytes) {
		return false
	}
	// Kafka Streams passes headers on by default, and has one failure topic for all inputs. Similar names prove nothing there.
	if claim.Spec.Dialect == KafkaStreams {
		return true
	}
	// A name that extends the origin's, such as orders-failed, may be this record's own retry topic.
	return claim.Spec == named.Spec && !bytes.HasPrefix(claim.Bytes, named.Bytes)
}

// namesAnotherRecord reports whether claim is a header that gives a different original topic than h.Get(OriginTopic) does, and
// so must describe another record. It returns false in these cases:
//   - One framework wrote both headers. failedElsewhere judges those.
//   - claim's topic extends the other's name, as orders-failed extends orders, and so may be this record's own retry topic.
//   - The record has no original offset. A producer has then set the original topic on purpose, to route the record.
func (h *History) namesAnotherRecord(claim *Value) bool {
	named := h.Get(OriginTopic)
	return claim.Spec.Field == OriginTopic && claim.Spec.Dialect != named.Spec.Dialect &&
		h.Origin(OriginOffset) != nil && !bytes.HasPrefix(claim.Bytes, named.Bytes)
}

// belongsTo reports whether topic is the given business topic, one of its redelivery topics, or a mirror such as A.orders.
func belongsTo(topic, business []byte) bool {
	if rest, ok := bytes.CutPrefix(topic, business); ok && bytes.HasSuffix(rest, []byte(RedeliverySuffix)) && rest[0] == '-' {
		return true
	}
	alias, ok := bytes.CutSuffix(topic, business)
	return ok && (len(alias) == 0 || alias[len(alias)-1] == '.')
}

// stem removes a retry, delay or dead-letter suffix: orders-retry-0, orders_retry_2000 and orders.DLT all give orders.
func stem(topic []byte) []byte {
	from := 0
	for i := 0; i <= len(topic); i++ {
		if i < len(topic) && topic[i] != '-' && topic[i] != '.' && topic[i] != '_' {
			continue
		}
		switch string(topic[from:i]) {
		case "retry", "RETRY", "retries", "delay", "dlq", "DLQ", "dlt", "DLT":
			return topic[:max(from-1, 0)]
		}
		from = i + 1
	}
	return topic
}
