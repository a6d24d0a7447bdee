package delay

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
)

// Replay says how a dead letter is sent again.
type Replay struct {
	To   string   // topic
	From Position // where the dead letter is
	At   int64    // epoch ms
	// Retry has the record go by way of the scheduler: To is a retry topic, and the record is
	// due after Delay.
	Retry bool
	Delay time.Duration
}

// ErrNoRecord says that a dead letter only stands for a record that is elsewhere.
var ErrNoRecord = errors.New("the dead letter does not contain the original record")

// replayHeaders is the most that a replay adds to a record's headers.
const replayHeaders = 7

var (
	keyDelayMS      = []byte(HeaderDelayMS)
	keyReplayCount  = []byte(HeaderReplayCount)
	keyReplayedFrom = []byte(HeaderReplayedFrom)
	keyReplayTime   = []byte(HeaderReplayTime)
)

// Make makes the record that is sent: key, value and business headers byte for byte and in
// order, without what any dialect says of its failures and its death. To whoever reads it
// nothing has ever happened to it, so its attempts count anew. Where it was born stays.
// The error is ErrNoRecord.
func (r Replay) Make(rec *Record) (Outgoing, error) {
	var h history
	h.read(rec.Headers)
	if err := h.standsForAnother(rec); err != nil {
		return Outgoing{}, err
	}
	headers := make([]Header, 0, len(rec.Headers)+replayHeaders)
	for _, header := range rec.Headers {
		if isCommand(header.Key) { // Without that header it would be delivered.
			return Outgoing{}, fmt.Errorf("%w: it is a rejected cancel (%s); cancel the record again", ErrNoRecord, header.Key)
		}
		if r.keeps(header.Key, &h) {
			headers = append(headers, header)
		}
	}
	if h.letterConflict(rec) == "" || r.Retry {
		headers = h.appendBirthplace(headers)
	} else {
		// An inherited origin would misroute the next failure.
		headers = slices.DeleteFunc(headers, func(h Header) bool { return termNamed[string(h.Key)] != nil })
	}
	b := make([]byte, 0, 64+len(r.From.Topic))
	if r.Retry {
		headers, b = appendNumber(headers, b, keyDelayMS, max(ceilMilliseconds(r.Delay), 0))
	}
	headers, b = appendNumber(headers, b, keyReplayCount, min(int64(h.replays())+1, math.MaxInt32))
	headers, b = appendNumber(headers, b, keyReplayTime, r.At)
	from := len(b)
	b = appendPosition(b, r.From.Topic, r.From.Partition, r.From.Offset)
	headers = append(headers, Header{Key: keyReplayedFrom, Value: b[from:len(b):len(b)]})
	return Outgoing{Topic: r.To, Key: rec.Key, Value: rec.Value, Headers: headers}, nil
}

// keeps says whether a header goes along.
func (r *Replay) keeps(key []byte, h *history) bool {
	if t := termNamed[string(key)]; t != nil {
		switch t.fact {
		case bornTopic, bornPartition, bornOffset, previousTopic:
			// Other frameworks take theirs for a sign that the record has failed. Where one of
			// them tells the topic, ours tell all that it does.
			return t.dialect == Dotted || t.dialect == NoDialect && !(h.bornElsewise() && saysOrigin(key))
		case failedGroup:
			return t.dialect == NoDialect && r.Retry
		}
		return false
	}
	switch string(key) {
	case HeaderTargetTopic:
		return r.Retry || h.unsent(r.To)
	case HeaderDelayMS, HeaderNextRetryTime, HeaderDeliverAt:
		return !r.Retry && h.unsent(r.To)
	case HeaderDelayID, HeaderDelayDue, HeaderDelayHops, HeaderDLQName, HeaderDLQExpiresAt, HeaderDLQCarry:
		return false
	}
	return !isLifecycle(key)
}

// unsent says whether a record goes back to a topic where the scheduler refused it before it
// was ever sent. There it needs what it asks for; anywhere else that would be taken for a new
// request.
func (h *history) unsent(to string) bool {
	born := h.of(bornTopic)
	return born != nil && string(born.value) == to &&
		h.of(failures) == nil && h.of(lastRetry) == nil && h.of(errorClass) == nil && h.of(errorMessage) == nil
}

// bornElsewise says whether another dialect tells in which topic the record was born.
func (h *history) bornElsewise() bool {
	t := h.of(bornTopic)
	return t != nil && t.term.dialect != NoDialect
}

// appendBirthplace tells in our headers where the record was born if only another dialect
// does.
func (h *history) appendBirthplace(headers []Header) []Header {
	p := h.birthplace()
	switch {
	case p.IsZero() || !h.bornElsewise():
		return headers
	case p.Offset < 0:
		return append(headers, Header{Key: keyOriginalTopic, Value: []byte(p.Topic)})
	}
	return appendOrigin(headers, Origin{Topic: p.Topic, Partition: p.Partition, Offset: p.Offset})
}

// standsForAnother finds what would be another record: sent on, it would be taken for a
// tombstone.
func (h *history) standsForAnother(rec *Record) error {
	if rec.Value != nil {
		return nil
	}
	if t := h.of(pointsTo); t != nil {
		return fmt.Errorf("%w: the record was too large for the dead-letter topic and is at %s", ErrNoRecord, show(t.value))
	}
	if ref := h.withoutPayload(rec); ref != nil {
		return fmt.Errorf("%w: %s", ErrNoRecord, ref.Detail)
	}
	return nil
}
