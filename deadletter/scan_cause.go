package deadletter

import (
	"hash/maphash"

	"delay-scheduler/deadletter/internal/fingerprint"
)

// causeCache avoids fingerprinting most records of a partition: many messages are identical, and
// most others differ only in numbers.
type causeCache struct {
	exact  map[string]cachedCause // by raw headers
	shapes map[string]*groupDelta // by reason, class and message shape
	groups map[string]*groupDelta // by group key
	key    []byte                 // scratch space for lookups
}

// cachedCause is a masked cause and its error group.
type cachedCause struct {
	text  string
	group *groupDelta
}

const (
	// maxCachedCauses also limits the cached groups.
	maxCachedCauses = 1000
	// maxCachedShapes is larger, because each length of a number is another shape.
	maxCachedShapes = 4000
)

func newCauseCache() causeCache {
	return causeCache{exact: map[string]cachedCause{}, shapes: map[string]*groupDelta{}, groups: map[string]*groupDelta{}}
}

// cause returns the cause of the current record.
func (s *matcher) cause() cachedCause {
	c := &s.causes
	c.key = s.AppendCause(c.key[:0])
	t, known := c.exact[string(c.key)]
	if known {
		return t
	}
	var key string
	if len(c.exact) < maxCachedCauses {
		key = string(c.key)
	}
	t.text = s.mask.rules().Redact(s.causeText())
	t.group = s.groupOf(t.text)
	if key != "" {
		c.exact[key] = t
	}
	return t
}

// causeText must agree with Incident.Cause.
func (s *matcher) causeText() string {
	first, second := s.Message, s.Detail
	if refusedByScheduler(s.Reason()) {
		first, second = second, first
	}
	if text := first(); text != "" {
		return text
	}
	return second()
}

// groupOf must agree with GroupOf.
func (s *matcher) groupOf(cause string) *groupDelta {
	c, reason, class := &s.causes, string(s.Reason()), s.Class()
	c.key = fingerprint.AppendShape(fingerprint.AppendKey(c.key[:0], reason, class), cause)
	if g := c.shapes[string(c.key)]; g != nil {
		return g
	}
	var shape string
	pattern := Fingerprint(cause)
	if len(c.shapes) < maxCachedShapes && fingerprint.CoversShape(cause, pattern) {
		shape = string(c.key)
	}
	c.key = fingerprint.AppendKey(c.key[:0], s.log.Topic, reason, class, pattern)
	g := c.groups[string(c.key)]
	if g == nil {
		g = &groupDelta{id: GroupID(fingerprint.ID(c.key)), topic: s.log.Topic, reason: reason, class: class, pattern: pattern}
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

// groupDelta is one batch's contribution to an error group.
type groupDelta struct {
	id                            GroupID
	topic, reason, class, pattern string

	count, recent int64 // recent: within the last hour
	first, last   int64 // epoch ms
	sample        string
	keys          []uint64 // hashes that can still enter the sketch
	below         uint64   // see distinctSketch
}

// add counts a record and reports whether it is the first.
func (g *groupDelta) add(millis int64, cause string) bool {
	g.count++
	if g.count == 1 || millis < g.first {
		g.first, g.sample = millis, cause
	}
	if g.count == 1 || millis > g.last {
		g.last = millis
	}
	return g.count == 1
}

func (g *groupDelta) addKey(hash uint64) {
	if g.below == 0 || hash < g.below {
		g.keys = append(g.keys, hash)
	}
}

// groupDeltas accumulates one batch, so that the totals are locked once per batch.
type groupDeltas struct {
	total  *scanGroups
	deltas []*groupDelta
}

func (s *groupDeltas) add(m *matcher, key []byte) {
	t, millis := m.cause(), m.Died()
	if t.group.add(millis, t.text) {
		s.deltas = append(s.deltas, t.group)
	}
	if millis > s.total.hour {
		t.group.recent++
	}
	if key != nil {
		t.group.addKey(maphash.Bytes(s.total.seed, key))
	}
}

func (s *groupDeltas) flush() {
	s.total.add(s.deltas)
	s.deltas = s.deltas[:0]
}
