package delay

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// history is what the headers of a record tell of its failures, whichever dialect they
// are in. The values alias the record's.
type history struct {
	told [facts]telling
	// foreign says that a dialect other than ours tells something.
	foreign  bool
	failedIn failedIn
	// lastFailure is the last header with a failure time. Some consumers append one at each failure.
	lastFailure telling
}

// telling is a header that counts, with its value. Without a term nothing is told.
type telling struct {
	term  *term
	value []byte
}

func (h *history) read(headers []Header) { h.readAs(headers, new(numbers)) }

// readAs notes in n whether a header is one that the first release does not know, and skips it if n reads like that release.
func (h *history) readAs(headers []Header, n *numbers) {
	*h = history{}
	for i := range headers {
		t := termNamed[string(headers[i].Key)]
		if t == nil || n.released && t.dialect == kafkaStreams {
			continue
		}
		n.Reread = n.Reread || t.dialect == kafkaStreams
		h.take(t, headers[i].Value)
	}
}

// add takes the next header in, and says which term it is; nil: none.
func (h *history) add(header *Header) *term {
	t := termNamed[string(header.Key)]
	if t != nil {
		h.take(t, header.Value)
	}
	return t
}

// take takes in what a header tells.
func (h *history) take(t *term, value []byte) {
	h.foreign = h.foreign || t.dialect != NoDialect && t.fact < lastRetry
	if t.fact == bornTopic || t.fact == previousTopic {
		h.failedIn.take(t, value)
	}
	switch {
	case t.fact == firstFailure:
		h.lastFailure = telling{t, value}
	case t.fact == errorClass && t.dialect == kafkaStreams: // Some versions write Throwable.toString.
		value, _, _ = bytes.Cut(value, []byte(":"))
	}
	now := &h.told[t.fact]
	if now.term == nil || t.rank < now.term.rank || t == now.term && !t.first {
		*now = telling{t, value}
	}
}

// of gives what is told of a fact; nil: nothing. There is no history on sources that
// know no retries.
func (h *history) of(f fact) *telling {
	if h == nil || h.told[f].term == nil {
		return nil
	}
	return &h.told[f]
}

// birth gives topic, partition or offset of where the record was born; nil: it is not told.
// All are told by the dialect that tells the topic or not at all: a topic from here and an
// offset from there would point at a stranger.
func (h *history) birth(f fact) *telling {
	topic, t := h.of(bornTopic), h.of(f)
	if topic == nil || t == nil || t.term.dialect != topic.term.dialect {
		return nil
	}
	return t
}

// tells says whether the dialect of a term tells its fact, and no other one is believed.
func (h *history) tells(t *term) bool {
	told := h.of(t.fact)
	if t.fact <= bornOffset {
		told = h.of(bornTopic)
	}
	return told != nil && told.term.dialect == t.dialect
}

// lacks says whether another dialect tells what our own headers do not.
func (h *history) lacks(f fact) bool {
	t := h.of(f)
	return t != nil && t.term.dialect != NoDialect && !(f <= bornOffset && h.bornByUs())
}

// forgetVerdict drops the error that we told another dialect's readers when the record died
// before (see story.explain). It was no consumer's.
func (h *history) forgetVerdict() {
	t := h.of(errorClass)
	if t != nil && slices.Contains(reasons[:], Reason(t.value)) {
		h.told[errorClass], h.told[errorMessage] = telling{}, telling{}
	}
}

// bornByUs says whether our headers tell where the record was born.
func (h *history) bornByUs() bool {
	for f := bornTopic; f <= bornOffset; f++ {
		if t := h.of(f); t != nil && saysOrigin(t.term.key) {
			return true
		}
	}
	return false
}

// count reads a number of at least 0, which is that of the failures or a place; the kind
// is whole or overflow.
func (t *telling) count() (int64, integerKind, *Refusal) {
	return t.countAs(&numbers{order: eitherOrder})
}

func (t *telling) countAs(as *numbers) (int64, integerKind, *Refusal) {
	if t.term.form == asDecimal {
		return as.count(t.term.name, t.value)
	}
	n, kind := readBigEndian(t.value)
	if kind == unreadable {
		return 0, kind, t.unreadable()
	}
	return n, kind, checkCount(t.term.name, n)
}

// number reads a number for a dead letter, as failures so far where it counts them; -1:
// there is none.
func (t *telling) number() int64 {
	if t == nil || t.term.form == asText {
		return -1
	}
	n, kind, ref := t.count()
	if ref != nil || kind != whole {
		return -1
	}
	return max(n-t.term.ahead, 0)
}

// time reads a time in epoch ms; the kind is whole or overflow.
func (t *telling) time() (int64, integerKind, *Refusal) {
	return t.timeAs(&numbers{order: eitherOrder})
}

func (t *telling) timeAs(as *numbers) (int64, integerKind, *Refusal) {
	if t.term.form == asDecimal {
		return as.time(t.term.name, t.value)
	}
	n, kind := readBigEndian(t.value)
	if kind == unreadable {
		return 0, kind, t.unreadable()
	}
	return n, kind, checkTime(t.term.name, n, kind)
}

func (t *telling) unreadable() *Refusal {
	return malformed(t.term.name + " " + show(t.value) + " is no big-endian integer of 1 to 8 bytes")
}

// readBigEndian reads what ByteBuffer and BigInteger write. A single byte has no sign: so
// older versions of Spring Kafka write their attempts.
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

// bare says why a record without any header of ours is refused, if no other dialect tells
// of its failures either. What a broker writes for a share group does not count: it keeps
// none of the record's headers, so retries of it could never be counted.
func (h *history) bare() *Refusal {
	switch {
	case !h.foreign:
		return malformedHere("the record carries none of our headers and the source does not accept bare records (retry.accept_bare)")
	case h.told[bornTopic].term != nil && h.told[bornTopic].term.dialect == shareGroup:
		return malformedHere("the dead letter of a share group has none of the record's headers, so its retries are not counted, " +
			"and the source does not accept bare records (retry.accept_bare)")
	}
	return nil
}

// withoutPayload finds the dead letter of a share group that only says where the record
// is. Sent to its topic, it would be another record.
func (h *history) withoutPayload(rec *Record) *Refusal {
	if t := h.told[bornTopic].term; rec.Key != nil || rec.Value != nil || t == nil || t.dialect != shareGroup {
		return nil
	}
	return malformedHere("the dead letter of a share group has neither key nor value, since its group is not configured " +
		"to copy them (errors.deadletterqueue.copy.record.enable)")
}
