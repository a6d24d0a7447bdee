package deadletter

import (
	"math"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
)

// MaskIncident hides masked values in an incident's class, message, detail and key. If that changes the error, the incident's
// error group is recomputed.
func MaskIncident(m *mask.Mask, i *Incident) { maskWithSecrets(m, i, nil) }

func maskWithSecrets(m *mask.Mask, i *Incident, s mask.Secrets) {
	i.Key = m.Key(i.Key, MaxKey)
	i.setFailure(m.Failure(i.failure(), s))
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

// maskRead masks the incident of rec. It does not call the Schema Registry.
func maskRead(m *mask.Mask, i *Incident, rec *delay.Record) {
	if recordview.HidesBareKey(m, rec) {
		i.Key = []byte(mask.Hidden)
	}
	if masked := m.Errors(rec); masked != rec {
		i.setError(masked)
	}
	maskWithSecrets(m, i, m.SecretsOf(rec))
}

// setError gives the incident the error in the headers of a record.
func (i *Incident) setError(rec *delay.Record) {
	l := delay.ReadLetter(rec)
	i.setFailure(mask.Failure{Reason: i.Reason, Class: l.Class, Message: l.Message, Detail: l.Detail})
}

// maskStored masks an incident that was read from the store. Unlike MaskIncident, it keeps the error group under which
// the incident is stored.
func maskStored(m *mask.Mask, i *Incident) {
	group := i.Group
	i.Message = m.RedactStored(i.Message)
	i.Detail = m.RedactStored(i.Detail)
	i.Note = maskStoredNote(m, i.Note)
	MaskIncident(m, i)
	i.Group = group
}

// WithheldError takes the place of a stored error that may quote a value which has been masked since.
const WithheldError = mask.Stars + " (stored before dead_letters.mask had all its names)"

// WithheldClass returns what is shown of the class of such an error.
func WithheldClass(class string) string {
	if class == "" || mask.IsTypeName(class) {
		return class
	}
	return mask.Stars
}

// Withhold replaces the incident's error with WithheldError.
func (i *Incident) Withhold() {
	i.Class = WithheldClass(i.Class)
	if i.Cause() != "" {
		i.Message = WithheldError
		i.Detail = ""
	}
}

// Withhold replaces the error group's heading with WithheldError.
func (g *Group) Withhold() {
	g.Class = WithheldClass(g.Class)
	if g.Sample != "" {
		g.Pattern = WithheldError
		g.Sample = ""
	}
}

// maskStoredNote masks a note again if it was masked before it was stored, as a precheck's answer is. An operator's own
// words stay, except for credentials.
func maskStoredNote(m *mask.Mask, note string) string {
	if !strings.Contains(note, mask.Stars) {
		return mask.Secrets(nil).Redact(note)
	}
	return m.RedactStored(note)
}

// maskRejection masks why a precheck has rejected a record, which it has seen unmasked.
func maskRejection(m *mask.Mask, why string, out *delay.Outgoing) string {
	return m.RedactWith(why, m.SecretsOf(&delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers}))
}

// maskGroup masks an error group, which may have been stored before the mask was configured.
func maskGroup(m *mask.Mask, g *Group) {
	sample := Incident{Reason: delay.Reason(g.Reason), Class: g.Class}
	if sample.Reason.IsRefusal() {
		sample.Detail = g.Sample
	} else {
		sample.Message = g.Sample
	}
	maskStored(m, &sample)
	g.Class = sample.Class
	// A pattern lacks the quotes that show where a value ends, so derive it from the masked sample.
	switch {
	case g.Sample == "":
		g.Pattern = m.RedactStored(g.Pattern)
	case g.Sample != sample.Cause():
		g.Sample = sample.Cause()
		g.Pattern = Fingerprint(g.Sample)
	}
}

// maskClasses masks counts by error class.
func maskClasses(m *mask.Mask, tallies []Tally) []Tally {
	counts := map[string]int64{}
	for _, t := range tallies {
		counts[m.Failure(mask.Failure{Class: t.Name}, nil).Class] += t.Count
	}
	return talliesOf(counts)
}

// maskFilter masks the filter of a replay, which may have run before the mask was configured, or with another one.
func maskFilter(m *mask.Mask, f Filter) Filter {
	content := recordview.Viewer{Mask: m}.MaskFilter(f.content())
	f.Fields = content.Fields
	f.Headers = content.Headers
	f.Payload = content.Payload
	f.Text = m.RedactSearch(f.Text)
	if f.Key != nil {
		f.Key = new(string(m.Key([]byte(*f.Key), math.MaxInt)))
	}
	if len(f.Classes) > 0 && m.HidesClass() {
		f.Classes = []string{mask.Stars}
	}
	return f
}
