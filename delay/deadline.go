package delay

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"slices"
	"time"

	"delay-scheduler/delay/internal/dialect"
)

// The headers that a forwarded record gets if it expires. A consumer that copies them to a retry topic passes the
// deadline on. Other events inherit headers too, so the second header says which record the deadline belongs to.
const (
	HeaderDelayDeadline    = "delay-deadline"     // epoch ms
	HeaderDelayDeadlineFor = "delay-deadline-for" // topic/checksums
)

var (
	keyDelayDeadline    = []byte(HeaderDelayDeadline)
	keyDelayDeadlineFor = []byte(HeaderDelayDeadlineFor)
)

// checksums holds 16 bits of a key's CRC-32, then 16 bits of its value's.
type checksums [4]byte

func checksumsOf(key, value []byte) (c checksums) {
	binary.BigEndian.PutUint16(c[:2], uint16(crc32.ChecksumIEEE(key)))
	binary.BigEndian.PutUint16(c[2:], uint16(crc32.ChecksumIEEE(value)))
	return c
}

// resembles reports whether rec has the same key or the same value. An empty one does not count, because many records share it.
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

// readDeadline parses a record's deadline headers. It ignores unreadable ones: older releases accept such a record,
// and their commits are valid only if this release accepts it too.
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
	d.at, d.topic, d.group = at, topic, Find(headers, HeaderTargetGroup)
	return d, ref == nil && kind == whole
}

// covers reports whether topic is the one that the deadline is for, or one of its redelivery topics.
func (d *deliveredDeadline) covers(topic string) bool {
	if business := withoutGroup(topic, d.group); business != topic || topic == string(d.topic) {
		return business == string(d.topic) || topic == string(d.topic)
	}
	n := len(d.topic) // No header names the group, so accept any.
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

// DeadlineOf returns the time after which a delivered record is no longer retried: its producer's delay-expires-at. It
// returns false if there is none, or if rec has only inherited the headers from another record.
func DeadlineOf(rec *Record) (time.Time, bool) {
	d, ok := readDeadline(rec.Headers)
	if !ok || !d.covers(rec.Topic) || d.sums != checksumsOf(rec.Key, rec.Value) {
		return time.Time{}, false
	}
	return time.UnixMilli(d.at), true
}

// retryDeadline returns the deadline that a record on a retry source has from its last delivery, in epoch ms. It
// returns 0 if there is none, or if the headers were inherited from another record.
func retryDeadline(rec *Record, h *dialect.History, target string) int64 {
	d, ok := readDeadline(rec.Headers)
	if !ok {
		return 0
	}
	sums := checksumsOf(rec.Key, rec.Value)
	// Frameworks such as Spring Kafka serialise a failed record again, which may change its bytes.
	if (d.covers(target) || d.covers(rec.Topic)) && (d.sums == sums || h.Foreign && d.sums.resembles(rec)) {
		return d.at
	}
	// The consumer has chosen another target. The header that says where the record failed may be inherited as well,
	// so require the same key and value.
	failedIn := h.Get(dialect.PreviousTopic)
	if failedIn == nil {
		failedIn = h.Get(dialect.OriginTopic)
	}
	if failedIn != nil && d.sums == sums && d.covers(string(failedIn.Bytes)) {
		return d.at
	}
	return 0
}

// followDeadline lowers q.Expires to the deadline of the delivery that the retry repeats.
func (q *Request) followDeadline(rec *Record, h *dialect.History) {
	if q.Conflict != nil {
		return
	}
	if at := retryDeadline(rec, h, q.Target); at > 0 && (q.Expires == 0 || at < q.Expires) {
		q.Expires, q.ExpiresFromDelivery = at, true
	}
}

// appendDeadline appends the deadline headers of a record that is forwarded to target.
func (p *parts) appendDeadline(headers []Header, target string, space *Space) []Header {
	topic, sums := withoutGroup(target, Find(headers, HeaderTargetGroup)), checksumsOf(p.key, p.value)
	b := space.bytes(len(topic) + 1 + hex.EncodedLen(len(sums)) + digits(p.expires))
	headers, b = appendNumber(headers, b, keyDelayDeadline, p.expires)
	from := len(b)
	b = hex.AppendEncode(append(append(b, topic...), '/'), sums[:])
	return append(headers, Header{Key: keyDelayDeadlineFor, Value: slices.Clip(b[from:])})
}
