package deadletter

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"delay-scheduler/deadletter/internal/fingerprint"
	"delay-scheduler/delay"
	"delay-scheduler/internal/schemaregistry"
)

// matcher applies a filter to the records of one partition. It decodes lazily, because most
// records do not match.
type matcher struct {
	delay.Envelope
	filter     *Filter
	log        Log
	mask       *Mask
	unsearched *atomic.Int64 // counts the record values that the mask kept from being searched; shared by all partitions
	// These two functions decode a record's key or value with its schema, so that the search can look at the JSON. They are nil
	// without a Schema Registry.
	decodedKeyMatches func(*delay.Record) bool
	decodeValue       func(*delay.Record) []byte
	// needsIncident is set if the filter has positions or a target group. matcher.prefilter does not check those, so its
	// matches must be confirmed with matcher.read, which decodes the whole record.
	needsIncident bool
	classes       map[string]bool // cached results of matchesClass
	text          string          // Filter.Text in lower case
	causes        causeCache
	rec           *delay.Record
	incident      Incident // reused for each record, because it is larger than most records
}

func newMatcher(f *Filter, log Log, mask *Mask) *matcher {
	return &matcher{
		filter: f, log: log, mask: mask, unsearched: new(atomic.Int64), classes: map[string]bool{},
		needsIncident: len(f.Positions) > 0 || f.TargetGroup != "",
		text:          strings.ToLower(f.Text), causes: newCauseCache(),
	}
}

// prefilter makes rec the current record, and checks the filter fields that need no full decoding.
func (m *matcher) prefilter(rec *delay.Record) bool {
	f := m.filter
	if !m.keyMatches(rec) || m.mask == nil && m.decodeValue == nil && !f.MatchPayload(rec.Value) {
		return false
	}
	m.rec = rec
	m.Take(rec)
	return (f.Since.IsZero() && f.Until.IsZero() || f.matchTime(timeOf(m.DeadLetteredAt()))) &&
		(len(f.Reasons) == 0 || slices.Contains(f.Reasons, string(m.Reason()))) &&
		(len(f.Classes) == 0 || m.matchesClass(m.Class())) &&
		(m.text == "" || m.containsText(m.Message()) || m.containsText(m.Detail())) &&
		(len(f.Groups) == 0 || f.matchGroup(m.cause().group.id)) &&
		(f.Payload == "" || m.valueMatches(rec))
}

// useSchemas makes the matcher also search the JSON that keys and values decode to with their schemas. Each key or value that
// fails to decode is counted in undecoded.
func (m *matcher) useSchemas(ctx context.Context, v Viewer, undecoded *atomic.Int64) {
	if v.Schemas == nil {
		return
	}
	m.decodedKeyMatches = func(rec *delay.Record) bool {
		matches, err := v.MatchesKey(ctx, rec, []byte(*m.filter.Key))
		if err != nil {
			undecoded.Add(1)
		}
		return matches
	}
	m.decodeValue = func(rec *delay.Record) []byte {
		d := v.Schemas.Decode(ctx, schemaregistry.Value, rec.Value, rec.Headers)
		if d == nil {
			return nil
		}
		if d.Err != nil {
			undecoded.Add(1)
		}
		return d.JSON
	}
}

func (m *matcher) keyMatches(rec *delay.Record) bool {
	return m.filter.matchKey(rec.Key) || m.decodedKeyMatches != nil && m.decodedKeyMatches(rec)
}

// valueMatches reports whether a record's value contains Filter.Payload, either in its raw bytes or in the JSON that
// it decodes to with its schema.
func (m *matcher) valueMatches(rec *delay.Record) bool {
	rules := m.mask.rules()
	if m.decodeValue == nil {
		return rules == nil || m.maskedValueMatches(rec.Value) // Without a mask, the caller has already found the text.
	}
	if rules.WithholdsValue(rec.Value) == "" && m.maskedValueMatches(rec.Value) {
		return true
	}
	text := m.decodeValue(rec)
	if text == nil {
		return m.maskedValueMatches(rec.Value)
	}
	if m.maskedValueMatches(text) {
		return true
	}
	// Also search the indented JSON that users see. They may have copied the search text from there, with a space
	// after each colon.
	if !strings.Contains(m.filter.Payload, `": `) || rules.WithholdsValue(text) != "" {
		return false
	}
	shown, _, _ := rules.JSON(text, math.MaxInt, "\n")
	return strings.Contains(shown, m.filter.Payload)
}

// maskedValueMatches searches a record value for Filter.Payload. It hides the masked fields first, so that a user
// cannot discover their values by guessing.
func (m *matcher) maskedValueMatches(value []byte) bool {
	if m.mask.rules().WithholdsValue(value) != "" {
		m.unsearched.Add(1)
		return false
	}
	// Search the raw value first: masking is slow, and most values do not match at all.
	return m.filter.MatchPayload(value) && (m.mask == nil || m.filter.MatchPayload(m.mask.rules().InPlace(value)))
}

// containsText searches text for Filter.Text. It masks text first, so that guessing cannot reveal masked values.
func (m *matcher) containsText(text string) bool {
	return strings.Contains(strings.ToLower(m.mask.rules().Redact(text)), m.text)
}

func (m *matcher) matchesClass(class string) bool {
	matches, known := m.classes[class]
	if !known {
		matches = anyOf(m.filter.Classes, func(glob string) bool { return MatchClass(glob, class) })
		if len(m.classes) < maxNames {
			m.classes[class] = matches
		}
	}
	return matches
}

// read returns the current record's incident, valid until the next call, or nil if it does not match.
func (m *matcher) read() *Incident {
	m.incident = incidentOf(m.log, m.rec, m.Letter())
	m.mask.applyToRead(&m.incident, m.rec)
	if len(m.filter.Groups) > 0 {
		m.incident.Group = m.cause().group.id
	}
	if m.needsIncident {
		rest := *m.filter
		rest.Key = nil // The full key has matched already, and the incident's copy may be truncated.
		if !rest.Match(&m.incident) {
			return nil
		}
	}
	return &m.incident
}

// causeCache remembers the error group of each message in a partition, because fingerprinting is slow. Many
// messages are identical, and most others differ only in numbers.
type causeCache struct {
	exact  map[string]cachedCause // keyed by the raw bytes of a record's error headers
	shapes map[string]*groupDelta // keyed by reason, class and the message with its long numbers zeroed
	groups map[string]*groupDelta // keyed by topic, reason, class and message pattern
	key    []byte                 // scratch space for lookups
}

// cachedCause is a masked error message and its error group.
type cachedCause struct {
	text  string
	group *groupDelta
}

const (
	// maxCachedCauses limits the cached error messages of a partition, and also its cached error groups.
	maxCachedCauses = 1000
	// maxCachedShapes limits a second cache of error groups, whose key is the error message with each digit of its long numbers
	// zeroed. It exceeds maxCachedCauses because numbers of different lengths give one error group several keys.
	maxCachedShapes = 4000
)

func newCauseCache() causeCache {
	return causeCache{exact: map[string]cachedCause{}, shapes: map[string]*groupDelta{}, groups: map[string]*groupDelta{}}
}

func (m *matcher) cause() cachedCause {
	c := &m.causes
	c.key = m.AppendCause(c.key[:0])
	t, known := c.exact[string(c.key)]
	if known {
		return t
	}
	var key string
	if len(c.exact) < maxCachedCauses {
		key = string(c.key)
	}
	t.text = m.mask.rules().Redact(m.causeText())
	t.group = m.groupOf(t.text)
	if key != "" {
		c.exact[key] = t
	}
	return t
}

// causeText returns the current record's error message. It must agree with Incident.Cause.
func (m *matcher) causeText() string {
	first, second := m.Message, m.Detail
	if refusedByScheduler(m.Reason()) {
		first, second = second, first
	}
	if text := first(); text != "" {
		return text
	}
	return second()
}

// groupOf returns the current record's error group, using the cache. It must agree with GroupOf.
func (m *matcher) groupOf(cause string) *groupDelta {
	c, reason, class := &m.causes, string(m.Reason()), m.Class()
	c.key = fingerprint.AppendShape(fingerprint.AppendKey(c.key[:0], reason, class), cause)
	if g := c.shapes[string(c.key)]; g != nil {
		return g
	}
	var shape string
	pattern := Fingerprint(cause)
	if len(c.shapes) < maxCachedShapes && fingerprint.CoversShape(cause, pattern) {
		shape = string(c.key)
	}
	c.key = fingerprint.AppendKey(c.key[:0], m.log.Topic, reason, class, pattern)
	g := c.groups[string(c.key)]
	if g == nil {
		g = &groupDelta{id: GroupID(fingerprint.ID(c.key)), topic: m.log.Topic, reason: reason, class: class, pattern: pattern}
		if len(c.groups) >= maxCachedCauses {
			clear(c.groups)
		}
		c.groups[string(c.key)] = g
	}
	if shape != "" {
		c.shapes[shape] = g
	}
	return g
}
