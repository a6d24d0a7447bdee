package delay

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"strconv"

	"delay-scheduler/delay/internal/dialect"
)

// Message is a pending record packed into one allocation, because millions may be in memory. The layout is:
//
//	flags      1 byte
//	numbers    varints: timestamp (zigzag), attempt | snoozedBit, hops, key length, value length,
//	           and header count << 2 | LogAppendTime bit << 1 | copy bit
//	first      only for a copy: varint, the offset of the producer's record, whose timestamp is stored above
//	expires    only if flagged: varint
//	refusal    only if flagged: reason and detail, each preceded by its length
//	key, value
//	headers    each: key length, key, value length plus 1 (0 for null), value
//
// A Message never leaves the process. The slices that its methods return share its memory.
type Message []byte

const (
	flagKey = 1 << iota // the key is not null
	flagValue
	flagRefusal
	flagFromRules // Refusal.FromRules: the reason for dead-lettering depends on the configuration
	flagExcuseSet // Message.Excuse was called, with true or false
	flagExcused   // this attempt does not count against the retry limit
	flagNamed
	flagExpires
)

// snoozedBit marks a snooze in the packed attempt. The flags are all taken, and here the bit adds no byte to other records.
const snoozedBit = 1 << 32

func packedAttempt(req *Request) uint64 {
	if req.Snoozed {
		return uint64(uint32(req.Attempt)) | snoozedBit
	}
	return uint64(uint32(req.Attempt))
}

// Pack copies a record and its parsed request into a Message. If ref is not nil, the Message is marked to
// be dead-lettered for that reason, and req may be nil.
func Pack(rec *Record, req *Request, ref *Refusal) Message {
	if req == nil {
		req = &Request{}
	}
	if ref == nil {
		ref = req.Conflict
	}
	var reason, detail string
	var flags byte
	if rec.Key != nil {
		flags |= flagKey
	}
	if rec.Value != nil {
		flags |= flagValue
	}
	if req.Named {
		flags |= flagNamed
	}
	if req.Expires > 0 {
		flags |= flagExpires
	}
	if ref != nil {
		flags |= flagRefusal
		if ref.FromRules {
			flags |= flagFromRules
		}
		reason = string(ref.Reason)
		detail = oneLine(ref.Detail, maxDetail)
	}
	timestamp := rec.Timestamp
	count := uint64(len(rec.Headers)) << 2
	if rec.AppendTime {
		count |= 2
	}
	size := packedSize(rec, req, flags, reason, detail)
	c, carried := copyIn(rec)
	if carried {
		timestamp = c.Timestamp
		count |= 1
		size += varintSize(uint64(c.First))
	}
	zigzag := uint64(timestamp)<<1 ^ uint64(timestamp>>63) // The encoding of AppendVarint.
	b := make([]byte, 0, size+varintSize(zigzag)+varintSize(count))
	b = append(b, flags)
	b = binary.AppendUvarint(b, zigzag)
	b = binary.AppendUvarint(b, packedAttempt(req))
	b = binary.AppendUvarint(b, uint64(uint32(req.Hops)))
	b = binary.AppendUvarint(b, uint64(len(rec.Key)))
	b = binary.AppendUvarint(b, uint64(len(rec.Value)))
	b = binary.AppendUvarint(b, count)
	if carried {
		b = binary.AppendUvarint(b, uint64(c.First))
	}
	if flags&flagExpires != 0 {
		b = binary.AppendUvarint(b, uint64(req.Expires))
	}
	if flags&flagRefusal != 0 {
		b = append(binary.AppendUvarint(b, uint64(len(reason))), reason...)
		b = append(binary.AppendUvarint(b, uint64(len(detail))), detail...)
	}
	b = append(b, rec.Key...)
	b = append(b, rec.Value...)
	for i := range rec.Headers {
		b = appendHeader(b, &rec.Headers[i])
	}
	return b
}

func appendHeader(b []byte, h *Header) []byte {
	b = append(binary.AppendUvarint(b, uint64(len(h.Key))), h.Key...)
	if h.Value == nil {
		return append(b, 0)
	}
	return append(binary.AppendUvarint(b, uint64(len(h.Value))+1), h.Value...)
}

// packedSize returns the size of a record's Message, without the varints for its timestamp, header count and first offset.
func packedSize(rec *Record, req *Request, flags byte, reason, detail string) int {
	n := 1 + varintSize(packedAttempt(req)) + varintSize(uint64(uint32(req.Hops))) +
		blobSize(len(rec.Key)) + blobSize(len(rec.Value))
	if flags&flagExpires != 0 {
		n += varintSize(uint64(req.Expires))
	}
	if flags&flagRefusal != 0 {
		n += blobSize(len(reason)) + blobSize(len(detail))
	}
	for i := range rec.Headers {
		h := &rec.Headers[i]
		n += blobSize(len(h.Key)) + len(h.Value)
		if h.Value == nil {
			n++
		} else {
			n += varintSize(uint64(len(h.Value)) + 1)
		}
	}
	return n
}

func blobSize(n int) int { return varintSize(uint64(n)) + n }

func varintSize(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// parts is a decoded Message. Its slices alias the Message.
type parts struct {
	flags          byte
	carried        bool
	appendTime     bool
	snoozed        bool
	first          int64 // the offset at which the producer wrote the record; set only if the record was appended again (delay-carry)
	timestamp      int64
	expires        int64
	attempt, hops  int32
	headers        int
	reason, detail []byte
	key, value     []byte
	rest           []byte // the encoded headers that header has not read yet
}

// parts decodes the message. A nil Message gives the zero value.
func (m Message) parts() parts {
	if len(m) == 0 {
		return parts{}
	}
	r := reader{b: m}
	var p parts
	p.flags = r.take(1)[0]
	zigzag := r.uvarint()
	p.timestamp = int64(zigzag>>1) ^ -int64(zigzag&1) // The encoding of AppendVarint.
	attempt := r.uvarint()
	p.attempt = int32(attempt)
	p.snoozed = attempt&snoozedBit != 0
	p.hops = int32(r.uvarint())
	key := r.uvarint()
	value := r.uvarint()
	count := r.uvarint()
	p.headers = int(count >> 2)
	p.appendTime = count&2 != 0
	p.carried = count&1 != 0
	if p.carried {
		p.first = int64(r.uvarint())
	}
	if p.flags&flagExpires != 0 {
		p.expires = int64(r.uvarint())
	}
	if p.flags&flagRefusal != 0 {
		p.reason = r.take(r.uvarint())
		p.detail = r.take(r.uvarint())
	}
	k := r.take(key)
	if p.flags&flagKey != 0 {
		p.key = k
	}
	v := r.take(value)
	if p.flags&flagValue != 0 {
		p.value = v
	}
	p.rest = r.b
	return p
}

// firstAt returns the position at which the producer wrote the record. That is o, unless the message is a
// copy that was appended later (see Copy).
func (p *parts) firstAt(o Origin) Origin {
	if p.carried {
		o.Offset = p.first
	}
	return o
}

func (p *parts) header() Header {
	r := reader{b: p.rest}
	var h Header
	h.Key = r.take(r.uvarint())
	if n := r.uvarint(); n > 0 {
		h.Value = r.take(n - 1)
	}
	p.rest = r.b
	p.headers--
	return h
}

// reader consumes the bytes of a Message. Corrupt input panics on slicing, which is safer than sending
// a wrong record.
type reader struct{ b []byte }

func (r *reader) uvarint() uint64 {
	if len(r.b) > 0 && r.b[0] < 0x80 { // fast path for one-byte values
		v := uint64(r.b[0])
		r.b = r.b[1:]
		return v
	}
	v, n := binary.Uvarint(r.b)
	r.b = r.b[n:]
	return v
}

func (r *reader) take(n uint64) []byte {
	v := r.b[:n:n]
	r.b = r.b[n:]
	return v
}

// Timestamp returns the record's timestamp in epoch ms. For a copy with a delay-carry header, it is the
// timestamp of the record that the producer wrote.
func (m Message) Timestamp() int64 { return m.parts().timestamp }

// Record unpacks the record, without its position. The result shares memory with m, and its timestamp is m.Timestamp().
func (m Message) Record() Record {
	p := m.parts()
	return Record{Timestamp: p.timestamp, AppendTime: p.appendTime, Key: p.key, Value: p.value, Headers: m.headers()}
}

// Attempt returns the number of this retry, or 0 if the record is not a retry or has only been snoozed.
func (m Message) Attempt() int32 { return m.parts().attempt }

// Snoozed reports whether the record is a snooze.
func (m Message) Snoozed() bool { return m.parts().snoozed }

// Key returns the record's key, or nil for a null key.
func (m Message) Key() []byte { return m.parts().key }

// Value returns the record's value, or nil for a null value.
func (m Message) Value() []byte { return m.parts().value }

// Header is Find for the record's headers.
func (m Message) Header(name string) (value []byte) {
	p := m.parts()
	for p.headers > 0 {
		if h := p.header(); h.Value != nil && string(h.Key) == name {
			value = h.Value
		}
	}
	return value
}

// HeaderCount returns the number of headers. An outgoing record has at most addedHeaders more.
func (m Message) HeaderCount() int {
	if len(m) == 0 {
		return 0
	}
	// This runs whenever a record is offered for sending, so it skips the five numbers before the count without decoding them.
	at := 1
	for skipped := 0; skipped < 5; at++ {
		if m[at] < 0x80 {
			skipped++
		}
	}
	count, _ := binary.Uvarint(m[at:])
	return int(count >> 2)
}

func (m Message) headers() []Header {
	p := m.parts()
	dst := slices.Grow([]Header(nil), p.headers)
	for p.headers > 0 {
		dst = append(dst, p.header())
	}
	return dst
}

// Excuse sets whether the next attempt is exempt from the retry limit. Forward writes the exemption to the
// retry-excused header. Excuse changes m, so call it before m is shared or sent.
func (m Message) Excuse(yes bool) {
	if len(m) == 0 {
		return
	}
	m[0] = m[0]&^flagExcused | flagExcuseSet
	if yes {
		m[0] |= flagExcused
	}
}

// Named reports whether the record has a delay-name header, by which a later record can cancel or replace it.
func (m Message) Named() bool { return len(m) > 0 && m[0]&flagNamed != 0 }

// Refused reports whether the message is marked to be dead-lettered instead of forwarded.
func (m Message) Refused() bool { return len(m) > 0 && m[0]&flagRefusal != 0 }

// Exhausted reports whether the record must be dead-lettered because it has no retries left.
func (m Message) Exhausted() bool {
	return m.Refused() && Reason(m.parts().reason) == ReasonMaxRetryExceeded
}

// Refusal returns why the record must be dead-lettered instead of forwarded, or nil.
func (m Message) Refusal() *Refusal {
	if !m.Refused() {
		return nil
	}
	p := m.parts()
	return &Refusal{Reason: Reason(p.reason), Detail: string(p.detail), FromRules: p.flags&flagFromRules != 0}
}

// Origin is where a pending record was read, and when it is due. If the record was appended again with a
// delay-carry header, the position is that of the new copy.
type Origin struct {
	Topic     string
	Partition int32
	Offset    int64
	Due       int64 // epoch ms
}

// addedHeaders is the maximum number of headers that Forward and DeadLetter add to a record; use it to size a Space.
// Most forwarded records get two and most dead letters six. The rest of the limit is for other frameworks' headers.
const addedHeaders = 20

// maxCounter is the maximum length of an attempt number in decimal.
const maxCounter = len("2147483647")

// Space is an arena for the headers of a batch of outgoing records, which saves allocations. Data that does not fit is
// allocated separately. A Space may be nil, and belongs to one goroutine. Records stay valid after the Space is dropped.
type Space struct {
	Headers []Header
	Values  []byte
}

// manyHeaders is the count above which a record's headers are allocated at once. Growing the slice would allocate five times as
// much. Fewer headers may fit in less room than their count suggests, because some are removed.
const manyHeaders = 32

// freeHeaders returns an empty slice for the outgoing headers of a message that has n.
func (s *Space) freeHeaders(n int) (free []Header) {
	if s != nil {
		free = s.Headers[len(s.Headers):]
	}
	if n > manyHeaders && n+addedHeaders > cap(free) {
		return make([]Header, 0, n+addedHeaders)
	}
	return free
}

// keep reserves the part of the Space that headers occupies. The slice must have been appended to the result of
// freeHeaders. The result has no spare capacity, so that a later append cannot overwrite the next record's headers.
func (s *Space) keep(headers []Header) []Header {
	n := len(headers)
	// If the headers did not fit in the Space, append has moved them to a new array and there is nothing to reserve.
	if s != nil && n <= cap(s.Headers)-len(s.Headers) {
		s.Headers = s.Headers[:len(s.Headers)+n]
	}
	return headers[:n:n]
}

// bytes returns an empty slice with capacity size, from the arena if it fits.
func (s *Space) bytes(size int) []byte {
	if s == nil || size > cap(s.Values)-len(s.Values) {
		return make([]byte, 0, size)
	}
	from := len(s.Values)
	s.Values = s.Values[:from+size]
	return s.Values[from : from : from+size]
}

// Header names as byte slices, so that writing them allocates nothing. They are read-only.
var (
	keyDelayID           = []byte(HeaderDelayID)
	keyDelayDue          = []byte(HeaderDelayDue)
	keyDelayHops         = []byte(HeaderDelayHops)
	keyRetryAttempt      = []byte(HeaderRetryAttempt)
	keyRetryExcused      = []byte(HeaderRetryExcused)
	keyDLQReason         = []byte(HeaderDLQReason)
	keyDLQDetail         = []byte(HeaderDLQDetail)
	keyDLQTime           = []byte(HeaderDLQTime)
	keyDLQPointer        = []byte(HeaderDLQPointer)
	keyOriginalTopic     = []byte(HeaderOriginalTopic)
	keyOriginalPartition = []byte(HeaderOriginalPartition)
	keyOriginalOffset    = []byte(HeaderOriginalOffset)
)

// Forward builds the record for the target topic, with headers allocated from space. It keeps the key,
// value and header order. It removes the headers that requested the delay, and appends headers such as
// delay-id. A retry keeps only its newest failure headers.
func (m Message) Forward(r *Rules, o Origin, target string, space *Space) Outgoing {
	p := m.parts()
	headers := space.freeHeaders(p.headers)
	out := Outgoing{Topic: target, Key: p.key, Value: p.value}
	if r.SourceTimestamp {
		out.Timestamp = p.timestamp
	}
	mark := forwardMark{retry: p.attempt > 0 || p.snoozed, attempt: p.attempt, hops: p.hops, timestamp: p.timestamp, excuses: p.excuses()}
	var counter *dialect.Spec
	if p.attempt > 0 {
		counter = dialect.ID(r.Dialect).Counter()
	}
	for p.headers > 0 {
		h := p.header()
		if !consumed(h.Key, r) && (counter == nil || string(h.Key) != counter.Name) {
			headers = append(headers, h)
		}
	}
	if r.Retry {
		headers = keepNewest(headers)
	}
	headers = mark.appendTo(headers, p.firstAt(o), space)
	if p.expires > 0 {
		headers = p.appendDeadline(headers, target, space)
	}
	if counter != nil {
		headers = append(headers, Header{Key: counter.Key, Value: counter.Append(space.bytes(maxCounter), int64(p.attempt))})
	}
	out.Headers = space.keep(headers)
	return out
}

// consumed reports whether Forward removes the header with this key. Headers that the scheduler writes itself,
// such as delay-id, are always removed first, so that a producer cannot forge them.
func consumed(key []byte, r *Rules) bool {
	switch string(key) {
	case HeaderDelayID, HeaderDelayDue, HeaderDelayHops, HeaderRetryAttempt, HeaderRetryExcused, HeaderRetrySnooze,
		HeaderDelayDeadline, HeaderDelayDeadlineFor:
		return true
	case HeaderTargetTopic, HeaderDelayMS, HeaderNextRetryTime, HeaderDeliverAt:
		return !r.KeepSchedulingHeaders
	case dialect.SpringDue:
		return r.Retry // remove Spring's due time on a retry source, so that a later retry does not reuse it
	}
	return isLifecycle(key)
}

// forwardMark holds the values of the headers that Forward appends. They are written into one buffer.
type forwardMark struct {
	retry         bool // whether to write retry-attempt
	attempt, hops int32
	timestamp     int64
	excuses       excuses
}

func (f *forwardMark) appendTo(headers []Header, o Origin, space *Space) []Header {
	size := len(o.Topic) + 3 + digits(int64(o.Partition)) + digits(o.Offset) + digits(f.timestamp) + digits(o.Due)
	if f.hops > 0 {
		size += digits(int64(f.hops))
	}
	if f.retry {
		size += digits(int64(f.attempt))
	}
	if f.excuses.write {
		size += digits(int64(f.excuses.n)) + 1 + digits(int64(f.excuses.last))
	}
	if f.excuses.snooze {
		size += len(snoozeMark)
	}
	b := space.bytes(size)
	b = appendIdentity(b, o.Topic, o.Partition, o.Offset, f.timestamp)
	headers = append(headers, Header{Key: keyDelayID, Value: slices.Clip(b)})
	headers, b = appendNumber(headers, b, keyDelayDue, o.Due)
	if f.hops > 0 {
		headers, b = appendNumber(headers, b, keyDelayHops, int64(f.hops))
	}
	if f.retry {
		headers, b = appendNumber(headers, b, keyRetryAttempt, int64(f.attempt))
	}
	if f.excuses.write {
		from := len(b)
		b = f.excuses.append(b)
		headers = append(headers, Header{Key: keyRetryExcused, Value: b[from:len(b):len(b)]})
	}
	return headers
}

// appendNumber appends n to the buffer b in decimal, and appends a header whose value is those bytes.
func appendNumber(headers []Header, b, key []byte, n int64) ([]Header, []byte) {
	from := len(b)
	b = strconv.AppendInt(b, n, 10)
	return append(headers, Header{Key: key, Value: b[from:len(b):len(b)]}), b
}

// digits estimates the length of n in decimal. The estimate is never too low, and at most one too high for n >= 0.
func digits(n int64) int {
	if n < 0 {
		return 20
	}
	return bits.Len64(uint64(n))*1233>>12 + 1
}
