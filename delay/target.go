package delay

import (
	"bytes"
	"math"
	"strings"

	"delay-scheduler/delay/internal/dialect"
)

const (
	// maxTopicName is Kafka's length limit for topic names.
	maxTopicName = 249
	// maxVerdicts limits a Parser's cache of checked target names, since producers can invent any number of
	// names. A full cache takes about 100 KiB.
	maxVerdicts = 256
)

// targets checks target names against the rules. It caches the results, so that most records need no
// pattern matching and no allocation.
type targets struct {
	rules   *Rules
	known   map[string]*targetCheck
	last    *targetCheck // the result for the previous record, which usually has the same target
	scratch []byte       // buffer for building a derived name
}

// targetCheck is the cached result of checking one target name.
type targetCheck struct {
	name   string
	source bool   // the target is itself a source
	why    string // why the target is refused; empty if it is allowed
}

// readTarget determines the record's target topic and checks it against the rules.
func (p *Parser) readTarget(f *fields, q *Request) *Refusal {
	name, what, grouped := p.targets.named(f)
	if what == "" {
		if !p.rules.Retry {
			return malformedHere("the record has no " + HeaderTargetTopic)
		}
		if p.defaultTarget == "" {
			return malformedHere("the record has no " + HeaderTargetTopic + " and no " + HeaderOriginalTopic +
				", and the source's name has no suffix to leave out")
		}
		name = p.targets.derived(p.defaultTarget, f.group)
		what = "the derived target"
		q.FromRules = true
	}
	v := p.targets.judge(name)
	if v.why != "" {
		if grouped {
			what = "the target of " + what + " and " + HeaderTargetGroup
		}
		return targetRefused(what + " " + show(name) + v.why)
	}
	q.Target = v.name
	if v.source {
		return p.readHops(f, q)
	}
	return nil
}

// named returns the target topic that the record's headers specify, or nil. The result "what" is the name of the header
// that specifies it. grouped is set if the target is a consumer group's redelivery topic.
func (t *targets) named(f *fields) (name []byte, what string, grouped bool) {
	if f.target != nil {
		return f.target.Value, HeaderTargetTopic, false
	}
	origin := f.history.Get(dialect.OriginTopic)
	switch {
	case origin == nil:
		return nil, "", false
	case f.group != nil:
		return t.redelivery(origin.Bytes, f.group.Value), origin.Spec.Name, true
	}
	return origin.Bytes, origin.Spec.Name, false
}

// derived returns the target of a record whose headers name none. That is base, the business topic, or the consumer group's
// redelivery topic if the record has a target-group header.
func (t *targets) derived(base string, group *Header) []byte {
	t.scratch = append(t.scratch[:0], base...)
	if group != nil {
		t.appendGroup(group.Value)
	}
	return t.scratch
}

func (t *targets) redelivery(topic, group []byte) []byte {
	t.scratch = append(t.scratch[:0], topic...)
	t.appendGroup(group)
	return t.scratch
}

func (t *targets) appendGroup(group []byte) {
	t.scratch = append(append(append(t.scratch, '-'), group...), redeliverySuffix...)
}

// readHops increments the delay-hops header if the target is itself a source, and refuses the record at
// max_hops. For other targets the header is ignored and removed.
func (p *Parser) readHops(f *fields, q *Request) *Refusal {
	var hops int64
	if f.hops != nil {
		var ref *Refusal
		if hops, ref = p.numbers.saturated(HeaderDelayHops, f.hops.Value); ref != nil {
			ref.FromRules = true
			return ref
		}
	}
	if hops >= int64(p.rules.MaxHops) {
		return &Refusal{Reason: ReasonLoop, FromRules: true, Detail: HeaderDelayHops + " " + decimal(hops) +
			": sent to a source as often as targets.max_hops " + decimal(int64(p.rules.MaxHops)) + " allows, now to " + q.Target}
	}
	q.Hops = int32(min(hops+1, math.MaxInt32))
	return nil
}

// judge checks a target name against the rules, or returns the cached result.
func (t *targets) judge(name []byte) *targetCheck {
	if t.last != nil && t.last.name == string(name) {
		return t.last
	}
	v := t.known[string(name)]
	if v == nil {
		if len(name) > maxTopicName {
			return &targetCheck{why: illegal} // Do not cache an overlong name, which could take any amount of memory.
		}
		v = t.decide(string(name))
		t.remember(v)
	}
	t.last = v
	return v
}

// remember caches the result of checking a target name. If the cache is full, it is emptied first.
func (t *targets) remember(v *targetCheck) {
	switch {
	case t.known == nil:
		t.known = make(map[string]*targetCheck)
	case len(t.known) >= maxVerdicts:
		clear(t.known)
	}
	t.known[v.name] = v
}

const illegal = " is not a legal topic name"

func (t *targets) decide(name string) *targetCheck {
	v := &targetCheck{name: name}
	if !ValidTopic(name) {
		v.why = illegal
		return v
	}
	if strings.HasPrefix(name, "__") {
		v.why = " is an internal topic"
		return v
	}
	for _, glob := range t.rules.Deny {
		if MatchGlob(glob, name) {
			v.why = " is refused by targets.deny " + glob
			return v
		}
	}
	if !t.allowed(name) {
		v.why = " matches nothing in targets.allow"
		return v
	}
	v.source = t.rules.IsSource != nil && t.rules.IsSource(name)
	if v.source && !t.rules.AllowSources {
		v.why = " is itself a source, and targets.allow_sources is off"
	}
	return v
}

// Refuses returns why the rules forbid topic as a target, or "" if they allow it.
func (r *Rules) Refuses(topic string) string {
	t := targets{rules: r}
	return strings.TrimSpace(t.decide(topic).why)
}

func (t *targets) allowed(name string) bool {
	for _, glob := range t.rules.Allow {
		if MatchGlob(glob, name) {
			return true
		}
	}
	return len(t.rules.Allow) == 0
}

// MatchGlob says whether a name matches a pattern, in which * stands for any
// number of characters and ? for one.
func MatchGlob(pattern, name string) bool {
	p := 0
	n := 0
	star := -1 // the index of the last * in pattern
	mark := 0  // the index in name at which its match ends so far
	for n < len(name) {
		switch {
		case p < len(pattern) && pattern[p] == '*':
			star = p
			mark = n
			p++
		case p < len(pattern) && (pattern[p] == '?' || pattern[p] == name[n]):
			p++
			n++
		case star >= 0:
			mark++
			p = star + 1
			n = mark
		default:
			return false
		}
	}
	return strings.Trim(pattern[p:], "*") == ""
}

// ValidTopic reports whether name is a legal Kafka topic name.
func ValidTopic(name string) bool {
	return name != "." && name != ".." && len(name) <= maxTopicName && legalName(name)
}

// ValidGlob says whether a pattern can match the name of a topic.
func ValidGlob(p string) bool {
	if len(p) > maxTopicName {
		return false
	}
	literals := strings.NewReplacer("*", "a", "?", "a").Replace(p)
	return ValidTopic(literals)
}

func legalNameBytes(name []byte) bool {
	return len(name) > 0 && bytes.IndexFunc(name, illegalRune) < 0
}

func legalName(name string) bool {
	return name != "" && strings.IndexFunc(name, illegalRune) < 0
}

func illegalRune(c rune) bool {
	switch {
	case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '.', c == '_', c == '-':
		return false
	}
	return true
}
