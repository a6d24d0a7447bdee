package deadletter

import (
	"slices"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/internal/mask"
)

// Mask hides the values of headers and JSON fields by name. Names are case-insensitive patterns
// with * and ?. Every Mask, even a nil one, also hides credentials in headers and error texts.
type Mask mask.Mask

// NewMask compiles patterns. It returns nil if there are none.
func NewMask(patterns []string) *Mask { return (*Mask)(mask.New(patterns)) }

func (m *Mask) rules() *mask.Mask { return (*mask.Mask)(m) }

// Letter is like delay.ReadLetter, but masks the error's class, message and detail.
func (m *Mask) Letter(rec *delay.Record) delay.Letter {
	l := delay.ReadLetter(rec)
	shown := l
	if masked := m.rules().Errors(rec); masked != rec {
		shown = delay.ReadLetter(masked)
	}
	l.Class = shown.Class
	secrets := m.rules().SecretsOf(rec)
	l.Message = m.rules().RedactWith(shown.Message, secrets)
	l.Detail = m.rules().RedactWith(shown.Detail, secrets)
	return l
}

// Refusal returns the detail of a record's refusal, masked as it is in the record's dead letter.
func (m *Mask) Refusal(rec *delay.Record, ref *delay.Refusal) string {
	letter := delay.Record{Headers: slices.Concat(rec.Headers, []delay.Header{
		{Key: []byte(delay.HeaderDLQReason), Value: []byte(ref.Reason)},
		{Key: []byte(delay.HeaderDLQDetail), Value: []byte(ref.Detail)},
	})}
	headers := m.rules().Errors(&letter).Headers
	return m.rules().RedactWith(string(headers[len(headers)-1].Value), m.rules().SecretsOf(rec))
}

// Apply hides masked values in an incident's class, message, detail and key. If that changes the error, the incident's
// error group is recomputed.
func (m *Mask) Apply(i *Incident) { m.applyWith(i, nil) }

func (m *Mask) applyWith(i *Incident, s mask.Secrets) {
	i.Key = m.rules().Key(i.Key, MaxKey)
	i.setFailure(m.rules().Failure(i.failure(), s))
}

func (i *Incident) failure() mask.Failure {
	return mask.Failure{Reason: i.Reason, Class: i.Class, Message: i.Message, Detail: i.Detail}
}

func (i *Incident) setFailure(f mask.Failure) {
	if f == i.failure() {
		return
	}
	i.Class = f.Class
	i.Message = f.Message
	i.Detail = f.Detail
	i.Group, _ = GroupOf(i)
}

// applyToRead masks the incident of rec. It does not call the Schema Registry.
func (m *Mask) applyToRead(i *Incident, rec *delay.Record) {
	if m.hidesBareKey(rec) {
		i.Key = []byte(mask.Hidden)
	}
	m.applyHeaders(i, rec)
	m.applyWith(i, m.rules().SecretsOf(rec))
}

// applyHeaders hides what an incident's error quotes from the masked headers of its record.
func (m *Mask) applyHeaders(i *Incident, rec *delay.Record) {
	if masked := m.rules().Errors(rec); masked != rec {
		l := delay.ReadLetter(masked)
		i.setFailure(mask.Failure{Reason: i.Reason, Class: l.Class, Message: l.Message, Detail: l.Detail})
	}
}

// applyToStored masks an incident that was read from the store. Unlike Apply, it keeps the error group under which
// the incident is stored.
func (m *Mask) applyToStored(i *Incident) {
	group := i.Group
	i.Message = m.rules().RedactStored(i.Message)
	i.Detail = m.rules().RedactStored(i.Detail)
	i.Note = m.storedNote(i.Note)
	m.Apply(i)
	i.Group = group
}

// storedNote masks a note again if it was masked before it was stored, as a precheck's answer is. An operator's own
// words stay, except for credentials.
func (m *Mask) storedNote(note string) string {
	if !strings.Contains(note, mask.Stars) {
		return mask.Secrets(nil).Redact(note)
	}
	return m.rules().RedactStored(note)
}

// applyToGroup masks an error group, which may have been stored before the mask was configured.
func (m *Mask) applyToGroup(g *Group) {
	sample := Incident{Reason: delay.Reason(g.Reason), Class: g.Class}
	if sample.Reason.IsRefusal() {
		sample.Detail = g.Sample
	} else {
		sample.Message = g.Sample
	}
	m.applyToStored(&sample)
	g.Class = sample.Class
	// A pattern lacks the quotes that show where a value ends, so derive it from the masked sample.
	switch {
	case g.Sample == "":
		g.Pattern = m.rules().RedactStored(g.Pattern)
	case g.Sample != sample.Cause():
		g.Sample = sample.Cause()
		g.Pattern = Fingerprint(g.Sample)
	}
}

// classes masks counts by error class.
func (m *Mask) classes(tallies []Tally) []Tally {
	if !m.rules().HidesClass() {
		return tallies
	}
	counts := map[string]int64{}
	for _, t := range tallies {
		counts[m.rules().Failure(mask.Failure{Class: t.Name}, nil).Class] += t.Count
	}
	return talliesOf(counts)
}
