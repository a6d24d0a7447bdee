package delay

import (
	"slices"

	"delay-scheduler/delay/internal/dialect"
)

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
