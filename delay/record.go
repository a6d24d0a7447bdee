package delay

import (
	"slices"

	"delay-scheduler/delay/internal/stacktrace"
)

// Header is one record header. A nil Value is a null, which differs from an empty one.
type Header struct {
	Key   []byte
	Value []byte
}

// Find returns the value of the last header with this name that is not null, or nil.
func Find(headers []Header, name string) []byte {
	for _, h := range slices.Backward(headers) {
		if string(h.Key) == name && h.Value != nil {
			return h.Value
		}
	}
	return nil
}

// Record is a record as it was read from a source. Its slices may point into a fetch buffer; use Pack to keep a copy.
type Record struct {
	Topic     string
	Partition int32
	Offset    int64
	// Timestamp is in epoch ms, or -1 if there is none. It is the broker's append time if AppendTime is
	// set, and otherwise the producer's time.
	Timestamp  int64
	AppendTime bool
	Key        []byte // nil for a null key
	Value      []byte // nil for a null value
	Headers    []Header
}

// Outgoing is a record to produce. Its slices alias the Message or Record that it was built from.
type Outgoing struct {
	Topic     string
	Key       []byte // nil for a null key
	Value     []byte // nil for a null value
	Headers   []Header
	Timestamp int64 // epoch ms; 0 means the time of sending
	Tag       any   // opaque to the producer, which returns it with the acknowledgement
	Placement Placement
}

// Outcome is the result of trying to send a record.
type Outcome uint8

// The outcomes.
const (
	// Sent means that every in-sync replica of the target has the record.
	Sent Outcome = iota + 1
	// DeadLettered means that every in-sync replica of the dead-letter topic has the record.
	DeadLettered
	// Returned means that the record was certainly not written, and may be sent again.
	Returned
	// InDoubt means that sending stopped before the broker answered, so the record may have been written.
	InDoubt
	// AwaitingDLQ means that the target rejected the record permanently, and the record could not be
	// dead-lettered yet: the dead-letter topic is unavailable and the in-memory queue for that topic is full.
	AwaitingDLQ
)

// consumerHeaders are the headers that consumers write on a failed record.
var consumerHeaders = [...]string{
	HeaderRetryCount, HeaderLastErrorClass, HeaderLastErrorMsg, HeaderErrorStack, HeaderInitialOffset,
	HeaderOriginalTopic, HeaderOriginalPartition, HeaderOriginalOffset, HeaderPreviousTopic,
	HeaderFirstFailureTime, HeaderOriginalTimestamp, HeaderTargetGroup, HeaderRetrySnoozes,
}

// keepNewest keeps only the last value of each failure header, drops null ones, and truncates error texts. Without this,
// a consumer that appends new failure headers to the old ones would grow the record at every retry, until
// no topic accepts it. All other headers are left as they are.
func keepNewest(headers []Header) []Header {
	var seen [len(consumerHeaders)]bool
	from := len(headers)
	for _, h := range slices.Backward(headers) {
		if r := consumerHeaderIndex(h.Key); r >= 0 {
			if seen[r] || h.Value == nil {
				continue
			}
			seen[r] = true
			h.Value = capped(consumerHeaders[r], h.Value)
		}
		from--
		headers[from] = h
	}
	if from == 0 {
		return headers
	}
	return headers[:copy(headers, headers[from:])]
}

func consumerHeaderIndex(key []byte) int {
	for i := range consumerHeaders {
		if string(key) == consumerHeaders[i] {
			return i
		}
	}
	return -1
}

// capped truncates the value of an error class, message or stack trace header, because consumers may write any length.
func capped(name string, text []byte) []byte {
	switch name {
	case HeaderLastErrorClass:
		return shorten(text, stacktrace.MaxClass)
	case HeaderLastErrorMsg:
		return shorten(text, stacktrace.MaxMessage)
	case HeaderErrorStack:
		return stacktrace.Truncate(text, stacktrace.MaxStack)
	}
	return text
}

// ReadTime parses the value of a time header to epoch ms, as deliver-at is parsed. The header's name is
// used only in error text.
func ReadTime(name string, v []byte) (int64, *Refusal) {
	at, kind, ref := readTime(name, v)
	if ref == nil && kind == overflow {
		return 0, malformed(name + " " + show(v) + " is beyond 2^63-1")
	}
	return at, ref
}

// HeaderBytes returns the size of the headers' keys and values.
func HeaderBytes(headers []Header) (n int) {
	for i := range headers {
		n += len(headers[i].Key) + len(headers[i].Value)
	}
	return n
}
