// Package dialect maps the failure headers of the scheduler and of other frameworks to common
// fields. Specs lists the headers, and History collects those of one record. A History belongs to
// one goroutine; all other state is read-only.
package dialect

import (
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
