package deadletter

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/internal/fingerprint"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/contentfilter"
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/schemaregistry"
)

// matcher applies a filter to the records of one partition. It decodes lazily, because most
// records do not match.
type matcher struct {
	delay.Envelope
	filter     *Filter
	log        Log
	mask       *mask.Mask
	unsearched *atomic.Int64 // counts the record values that the mask kept from being searched; shared by all partitions
	undecoded  *atomic.Int64 // counts the records that may match, but could not be read; shared by all partitions
	searched   int64         // the records that were searched by content, until the scan takes the count
	content    *contentfilter.Matcher
	// These two functions may decode a record's key or value with its schema. decodedKeyMatches is nil unless the filter's key
	// may be JSON, and matchContent unless the filter has a condition on the content.
	decodedKeyMatches func(*delay.Record) (bool, error)
	matchContent      func(*delay.Record) (contentfilter.Result, error)
	err               error // why matchContent failed; it ends the scan
	// needsIncident is set if the filter has positions or a target group. matcher.prefilter does not check those, so its
	// matches must be confirmed with matcher.read, which decodes the whole record.
	needsIncident bool
	classes       map[string]bool // cached results of matchesClass
	text          string          // Filter.Text in lower case
	causes        causeCache
	rec           *delay.Record
	secrets       mask.Secrets // of rec, if hasSecrets is set; see secretsOf
	hasSecrets    bool
	incident      Incident // reused for each record, because it is larger than most records
}

func newMatcher(f *Filter, log Log, m *mask.Mask) *matcher {
	return &matcher{
		filter: f, log: log, mask: m, unsearched: new(atomic.Int64), undecoded: new(atomic.Int64), classes: map[string]bool{},
		needsIncident: len(f.Positions) > 0 || f.TargetGroup != "",
		text:          strings.ToLower(f.Text), causes: newCauseCache(),
	}
}

// prefilter makes rec the current record, and checks the filter fields that need no full decoding.
func (m *matcher) prefilter(rec *delay.Record) bool {
	key := m.searchKey(rec)
	if key == notFound {
		return false
	}
	// Without a mask, search the value before the headers are read, because that is faster and most values do not match.
	if m.mask == nil && m.content.LacksText(rec.Value) && isPlain(rec) {
		m.searched++
		return false
	}
	m.rec = rec
	m.hasSecrets = false
	m.Take(m.mask.Errors(rec))
	if !m.headersMatch() {
		return false
	}
	result := min(key, m.searchContent(rec))
	if result == inconclusive {
		m.undecoded.Add(1)
	}
	return result == found
}

func (m *matcher) headersMatch() bool {
	f := m.filter
	return (f.Since.IsZero() && f.Until.IsZero() || f.matchTime(timeOf(m.DeadLetteredAt()))) &&
		(len(f.Reasons) == 0 || slices.Contains(f.Reasons, string(m.Reason()))) &&
		(len(f.Classes) == 0 || m.matchesClass(m.Class())) &&
		(m.text == "" || m.containsText(m.Message()) || m.containsText(m.Detail())) &&
		(len(f.Groups) == 0 || f.matchGroup(m.cause().group.id))
}

// searchResult is the outcome of searching a key or a value. That of a record is the lower of the two.
type searchResult int

const (
	notFound     searchResult = iota
	inconclusive              // not found in the bytes, but it might be in the decoded form
	found
)

// useSchemas makes the matcher apply the filters by content, and search the JSON that keys decode to with their schemas.
func (m *matcher) useSchemas(ctx context.Context, v recordview.Viewer, content *contentfilter.Matcher) {
	if key := m.filter.Key; key != nil && mask.LooksLikeJSON([]byte(*key)) {
		want := []byte(*key)
		m.decodedKeyMatches = func(rec *delay.Record) (bool, error) { return v.MatchesKey(ctx, rec, want) }
	}
	if content != nil {
		m.content = content
		m.matchContent = func(rec *delay.Record) (contentfilter.Result, error) { return content.Match(ctx, rec) }
	}
}

func (m *matcher) searchKey(rec *delay.Record) searchResult {
	if m.filter.matchKey(rec.Key) {
		return found
	}
	if m.decodedKeyMatches == nil {
		return notFound
	}
	switch matches, err := m.decodedKeyMatches(rec); {
	case err != nil:
		return inconclusive
	case matches:
		return found
	}
	return notFound
}

// isPlain reports whether a record's value is JSON or text without a schema id, so that its bytes are all there is to search.
func isPlain(rec *delay.Record) bool {
	readable := bytes.HasPrefix(rec.Value, []byte(`{"`)) || mask.IsText(rec.Value) // The prefix saves reading most values twice.
	return readable && !schemaregistry.HasID(schemaregistry.Value, rec.Value, rec.Headers)
}

// searchContent applies the filters by content. It keeps a failure in m.err.
func (m *matcher) searchContent(rec *delay.Record) searchResult {
	if m.matchContent == nil {
		return found
	}
	result, err := m.matchContent(rec)
	switch {
	case err != nil:
		m.err = err
	case result == contentfilter.Match:
		return found
	case result == contentfilter.NoMatch:
		m.searched++
	case result == contentfilter.Withheld:
		m.unsearched.Add(1)
	case result == contentfilter.Undecoded:
		if m.filter.Payload != "" && m.mask.WithholdsValue(rec.Value) != "" { // Its bytes were not searched either.
			m.unsearched.Add(1)
		}
		return inconclusive
	}
	return notFound
}

// secretsOf returns the secrets of the current record.
func (m *matcher) secretsOf() mask.Secrets {
	if !m.hasSecrets {
		m.secrets = m.mask.SecretsOf(m.rec)
		m.hasSecrets = true
	}
	return m.secrets
}

// Class returns the current record's masked error class.
func (m *matcher) Class() string { return m.mask.Class(m.Envelope.Class(), m.secretsOf()) }

// containsText searches text for Filter.Text. It masks text first, so that guessing cannot reveal masked values.
func (m *matcher) containsText(text string) bool {
	// Masking is slow, and adds nothing to find but its own marks.
	if !strings.Contains(strings.ToLower(text), m.text) && !strings.Contains(m.text, "*") && !strings.Contains(mask.Marker, m.text) {
		return false
	}
	return strings.Contains(strings.ToLower(m.mask.RedactWith(text, m.secretsOf())), m.text)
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
	m.incident = incidentOf(m.log, m.rec, m.unmaskedLetter())
	maskRead(m.mask, &m.incident, m.rec)
	if len(m.filter.Groups) > 0 {
		m.incident.Group = m.cause().group.id
	}
	if m.needsIncident {
		rest := m.filter.withoutContent()
		rest.Key = nil // The full key has matched already, and the incident's copy may be truncated.
		if !rest.Match(&m.incident) {
			return nil
		}
	}
	return &m.incident
}

// unmaskedLetter decodes the current record. The Envelope has its masked dlq-detail, which may lack the previous position.
func (m *matcher) unmaskedLetter() delay.Letter {
	if m.mask == nil {
		return m.Letter()
	}
	return delay.ReadLetter(m.rec)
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
	// The cache knows only the error, which another record with other secrets may have too.
	if secrets := m.secretsOf(); len(secrets) > 0 && (secrets.OccurIn(m.causeText()) || secrets.OccurIn(m.Envelope.Class())) {
		text := m.mask.RedactWith(m.causeText(), secrets)
		return cachedCause{text, m.groupOf(text)}
	}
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
	t.text = m.mask.Redact(m.causeText())
	t.group = m.groupOf(t.text)
	if key != "" {
		c.exact[key] = t
	}
	return t
}

// causeText returns the current record's error message. It must agree with Incident.Cause.
func (m *matcher) causeText() string {
	first := m.Message
	second := m.Detail
	if m.Reason().IsRefusal() {
		first, second = second, first
	}
	if text := first(); text != "" {
		return text
	}
	return second()
}

// groupOf returns the current record's error group, using the cache. It must agree with GroupOf.
func (m *matcher) groupOf(cause string) *groupDelta {
	c := &m.causes
	reason := string(m.Reason())
	class := m.Class()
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
