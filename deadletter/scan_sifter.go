package deadletter

import (
	"slices"
	"strings"

	"delay-scheduler/delay"
)

// matcher applies a filter to the records of one partition. It decodes lazily, because most
// records do not match.
type matcher struct {
	delay.Envelope
	filter *Filter
	log    Log
	mask   *Mask
	// needsIncident is set if the filter has fields that prefilter ignores.
	needsIncident bool
	classes       map[string]bool // cached results of matchesClass
	text          string          // Filter.Text in lower case
	causes        causeCache
	rec           *delay.Record
	incident      Incident // reused: it is larger than most records
}

func newMatcher(f *Filter, log Log, mask *Mask) *matcher {
	return &matcher{
		filter: f, log: log, mask: mask, classes: map[string]bool{},
		needsIncident: len(f.Positions) > 0 || f.TargetGroup != "",
		text:          strings.ToLower(f.Text), causes: newCauseCache(),
	}
}

// prefilter makes rec the current record and reports whether it can match.
func (m *matcher) prefilter(rec *delay.Record) bool {
	f := m.filter
	if f.Key != nil && (rec.Key == nil || string(rec.Key) != *f.Key) || !f.MatchPayload(rec.Value) {
		return false
	}
	m.rec = rec
	m.Take(rec)
	return (f.Since.IsZero() && f.Until.IsZero() || f.matchTime(timeOf(m.Died()))) &&
		(len(f.Reasons) == 0 || slices.Contains(f.Reasons, string(m.Reason()))) &&
		(len(f.Classes) == 0 || m.matchesClass(m.Class())) &&
		(m.text == "" || m.containsText(m.Message()) || m.containsText(m.Detail())) &&
		(len(f.Groups) == 0 || f.matchGroup(m.cause().group.id))
}

// containsText searches the masked text, so that guessing cannot reveal masked values.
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
	m.mask.Apply(&m.incident)
	if len(m.filter.Groups) > 0 {
		m.incident.Group = m.cause().group.id
	}
	if m.needsIncident && !m.filter.Match(&m.incident) {
		return nil
	}
	return &m.incident
}
