package mask

import (
	"slices"

	"delay-scheduler/delay"
)

// Letter is like delay.ReadLetter, but masks the error's class, message and detail.
func (m *Mask) Letter(rec *delay.Record) delay.Letter { return m.LetterWith(rec, m.SecretsOf(rec)) }

// LetterWith is Letter for a caller that already has the record's Secrets.
func (m *Mask) LetterWith(rec *delay.Record, secrets Secrets) delay.Letter {
	l := delay.ReadLetter(rec)
	shown := l
	if masked := m.Errors(rec); masked != rec {
		shown = delay.ReadLetter(masked)
	}
	l.Class = m.Class(shown.Class, secrets)
	l.Message = m.RedactWith(shown.Message, secrets)
	l.Detail = m.RedactWith(shown.Detail, secrets)
	return l
}

// Refusal returns the detail of a record's refusal, masked as it is in the record's dead letter.
func (m *Mask) Refusal(rec *delay.Record, ref *delay.Refusal) string {
	letter := delay.Record{Headers: slices.Concat(rec.Headers, []delay.Header{
		{Key: []byte(delay.HeaderDLQReason), Value: []byte(ref.Reason)},
		{Key: []byte(delay.HeaderDLQDetail), Value: []byte(ref.Detail)},
	})}
	headers := m.Errors(&letter).Headers
	return m.RedactWith(string(headers[len(headers)-1].Value), m.SecretsOf(rec))
}
