package delay

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"math"
	"slices"
	"time"

	"delay-scheduler/delay/internal/dialect"
)

// Deadline returns the last time at which a record may be sent, in epoch ms: the earlier of due + MaxLateness
// and expires. A MaxLateness or expires of 0 sets no limit. Without any limit the result is math.MaxInt64.
func (r *Rules) Deadline(due, expires int64) int64 {
	deadline := int64(math.MaxInt64)
	if ms := ceilMilliseconds(r.MaxLateness); ms > 0 && due < deadline-ms {
		deadline = due + ms
	}
	if expires > 0 {
		deadline = min(deadline, expires)
	}
	return deadline
}

// Expires returns the time after which the record may not be sent, in epoch ms, or 0 if there is none (see Request.Expires).
func (m Message) Expires() int64 {
	if len(m) == 0 || m[0]&flagExpires == 0 {
		return 0
	}
	return m.parts().expires
}

// Expired returns a copy of m that is marked to be dead-lettered as EXPIRED. Use it for a message that is past Rules.Deadline.
func (m Message) Expired(r *Rules, due int64) Message {
	p := m.parts()
	rec := m.Record()
	req := Request{Due: due, Attempt: p.attempt, Snoozed: p.snoozed, Hops: p.hops, Named: m.Named(), Expires: p.expires}
	if p.expires == r.Deadline(due, p.expires) {
		return Pack(&rec, &req, req.Expired())
	}
	detail := "not sent within max_lateness " + r.MaxLateness.String() + " of its due time " + utc(due)
	return Pack(&rec, &req, &Refusal{Reason: ReasonExpired, Detail: detail})
}

// DueTooLate reports whether the record is due after it expires, so that it can never be sent.
func (q *Request) DueTooLate() bool { return q.Expires > 0 && q.Due > q.Expires }

// HeldBy returns the time, in epoch ms, from which a scheduler may have completed a record: its due time, or its timestamp if it is
// dead-lettered as soon as it is read. deadLetter says which. req and ref are the results of parsing rec. exact says whether the
// group uses the progress topic, without which a record that is due after its deadline waits for its due time.
func HeldBy(rec *Record, req *Request, ref *Refusal, exact bool) (at int64, deadLetter bool) {
	switch {
	case ref != nil:
		return rec.Timestamp, true
	case exact && req.DueTooLate():
		return min(rec.Timestamp, req.Due), true
	}
	return req.Due, false
}

// Expired returns the dead-letter reason and detail for a record that was not sent by q.Expires.
func (q *Request) Expired() *Refusal {
	detail := "not sent before " + HeaderDelayExpiresAt + " " + utc(q.Expires)
	if q.DueTooLate() {
		detail += ", because it is not due until " + utc(q.Due)
	}
	return &Refusal{Reason: ReasonExpired, Detail: detail}
}

func utc(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

// The headers that the scheduler adds when it forwards a record that has an expiry time. A consumer that
// copies them to a retry topic makes the retry expire at the same time. Applications may also copy headers
// to unrelated records, so delay-deadline-for identifies the record that the deadline belongs to.
const (
	HeaderDelayDeadline    = "delay-deadline"     // epoch ms
	HeaderDelayDeadlineFor = "delay-deadline-for" // topic/checksums
)

var (
	keyDelayDeadline    = []byte(HeaderDelayDeadline)
	keyDelayDeadlineFor = []byte(HeaderDelayDeadlineFor)
)

// checksums identifies a record by its content: 16 bits of its key's CRC-32, then 16 bits of its value's.
type checksums [4]byte

func checksumsOf(key, value []byte) (c checksums) {
	binary.BigEndian.PutUint16(c[:2], uint16(crc32.ChecksumIEEE(key)))
	binary.BigEndian.PutUint16(c[2:], uint16(crc32.ChecksumIEEE(value)))
	return c
}

// resembles reports whether rec's key or its value has the checksum stored in c. An empty key or value
// never matches, because many unrelated records have one.
func (c checksums) resembles(rec *Record) bool {
	o := checksumsOf(rec.Key, rec.Value)
	return len(rec.Key) > 0 && [2]byte(c[:2]) == [2]byte(o[:2]) || len(rec.Value) > 0 && [2]byte(c[2:]) == [2]byte(o[2:])
}

// deliveredDeadline is the parsed delay-deadline and delay-deadline-for headers. It shares memory with the record.
type deliveredDeadline struct {
	at    int64 // epoch ms
	topic []byte
	sums  checksums
	group []byte // the record's target-group, or nil
}

// readDeadline parses a record's deadline headers, and returns false if they are unreadable. That must not get
// the record dead-lettered: stored commits count it as a record to forward, and would be misread.
func readDeadline(headers []Header) (d deliveredDeadline, ok bool) {
	owner := bytes.Trim(Find(headers, HeaderDelayDeadlineFor), `" `)
	topic, sums, _ := bytes.Cut(owner, []byte("/"))
	if len(topic) == 0 || len(sums) != hex.EncodedLen(len(d.sums)) {
		return d, false
	}
	if _, err := hex.Decode(d.sums[:], sums); err != nil {
		return d, false
	}
	at, kind, ref := readTime(HeaderDelayDeadline, Find(headers, HeaderDelayDeadline))
	d.at = at
	d.topic = topic
	d.group = Find(headers, HeaderTargetGroup)
	return d, ref == nil && kind == whole
}

// covers reports whether the deadline applies in topic: the topic named in delay-deadline-for, or one of
// its redelivery topics.
func (d *deliveredDeadline) covers(topic string) bool {
	if business := withoutGroup(topic, d.group); business != topic || topic == string(d.topic) {
		return business == string(d.topic) || topic == string(d.topic)
	}
	n := len(d.topic) // Without a target-group header, accept the redelivery topic of any group.
	rest, redelivery := cutSuffix(topic, redeliverySuffix)
	return redelivery && len(rest) > n+1 && rest[n] == '-' && rest[:n] == string(d.topic)
}

// withoutGroup returns the business topic if topic is the group's redelivery topic, and otherwise topic.
func withoutGroup(topic string, group []byte) string {
	rest, redelivery := cutSuffix(topic, redeliverySuffix)
	if n := len(rest) - len(group) - 1; redelivery && len(group) > 0 && n > 0 && rest[n] == '-' && rest[n+1:] == string(group) {
		return rest[:n]
	}
	return topic
}

// DeadlineOf returns the time after which a delivered record is no longer retried: the delay-expires-at that its
// producer set. It returns false if there is none, or if rec's deadline headers were copied from another record.
func DeadlineOf(rec *Record) (time.Time, bool) {
	d, ok := readDeadline(rec.Headers)
	if !ok || !d.covers(rec.Topic) || d.sums != checksumsOf(rec.Key, rec.Value) {
		return time.Time{}, false
	}
	return time.UnixMilli(d.at), true
}

// DeadlineOfLetter returns the time after which a dead letter's record was not to be delivered: the delay-expires-at that its
// producer set. It returns false if there is none, or if rec's deadline headers were copied from another record.
func DeadlineOfLetter(rec *Record) (time.Time, bool) {
	var h history
	h.read(rec.Headers)
	at := retryDeadline(rec, &h.History, cmp.Or(h.route(rec).Target, h.originPosition().Topic))
	if text := Find(rec.Headers, HeaderDLQExpiresAt); text != nil {
		expires, kind, ref := readTime(HeaderDelayExpiresAt, text)
		valid := ref == nil && kind == whole
		if valid && (at == 0 || expires < at) {
			at = expires
		}
	}
	return time.UnixMilli(at), at > 0
}

// retryDeadline returns the delay-deadline header that a failed record got when it was last delivered, in
// epoch ms. It returns 0 if there is none, or if the header was copied from another record.
func retryDeadline(rec *Record, h *dialect.History, target string) int64 {
	d, ok := readDeadline(rec.Headers)
	if !ok {
		return 0
	}
	sums := checksumsOf(rec.Key, rec.Value)
	// Frameworks such as Spring Kafka serialise a failed record again, which may change its bytes. For their
	// records, it is enough if either the key or the value is unchanged.
	if (d.covers(target) || d.covers(rec.Topic)) && (d.sums == sums || h.Foreign && d.sums.resembles(rec)) {
		return d.at
	}
	// The consumer may have given the retry another target, so also accept a deadline that was set for the topic in which the record
	// failed. The header that names that topic may be copied from another record, so here both key and value must be unchanged.
	failedIn := h.Get(dialect.PreviousTopic)
	if failedIn == nil {
		failedIn = h.Get(dialect.OriginTopic)
	}
	if failedIn != nil && d.sums == sums && d.covers(string(failedIn.Bytes)) {
		return d.at
	}
	return 0
}

// followDeadline makes a retry expire no later than the failed record: it lowers q.Expires to the delay-deadline header.
func (q *Request) followDeadline(rec *Record, h *dialect.History) {
	if q.Conflict != nil {
		return
	}
	if at := retryDeadline(rec, h, q.Target); at > 0 && (q.Expires == 0 || at < q.Expires) {
		q.Expires = at
		q.ExpiresFromDelivery = true
	}
}

// appendDeadline appends the deadline headers of a record that is forwarded to target.
func (p *parts) appendDeadline(headers []Header, target string, space *Space) []Header {
	topic := withoutGroup(target, Find(headers, HeaderTargetGroup))
	sums := checksumsOf(p.key, p.value)
	b := space.bytes(len(topic) + 1 + hex.EncodedLen(len(sums)) + digits(p.expires))
	headers, b = appendNumber(headers, b, keyDelayDeadline, p.expires)
	from := len(b)
	b = hex.AppendEncode(append(append(b, topic...), '/'), sums[:])
	return append(headers, Header{Key: keyDelayDeadlineFor, Value: slices.Clip(b[from:])})
}
