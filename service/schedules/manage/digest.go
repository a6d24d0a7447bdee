package manage

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"delay-scheduler/delay"
)

// Digest identifies what a plan would write, for Request.Confirmed. Every process computes the same one.
// Stored records count by their position, because a hash of their content would let its reader guess masked values.
func (p *Plan) Digest() string {
	text := fmt.Appendln(nil, p.Topic)
	if p.subject != nil {
		return hash(p.appendSubject(text))
	}
	if p.request.Selection != nil {
		text = fmt.Appendln(text, p.request.Action)
	}
	if p.request.File != "" {
		text = fmt.Appendf(text, "%q\n", p.request.File)
	}
	for _, f := range p.request.Forms {
		d, _ := f.definition() // Ignore the error: Plan has validated the form.
		out := d.Record(p.Topic)
		text = fmt.Appendf(text, "%q %q %q %t %t %t\n", out.Key, out.Value, out.Headers, f.Paused == nil, f.KeepValue, f.KeepHeaders)
	}
	for _, w := range p.writes {
		if w.base == nil {
			text = fmt.Appendf(text, "%d %q\n", w.partition, w.record.Key)
		} else {
			text = fmt.Appendln(text, w.partition, w.base.Offset, w.base.Timestamp, w.record.Value == nil)
		}
	}
	return hash(text)
}

// appendSubject identifies a trigger or a deletion. An application's identical rewrite of the schedule does not change it.
func (p *Plan) appendSubject(text []byte) []byte {
	text = fmt.Appendln(text, p.request.Action)
	for _, v := range p.subject {
		text = fmt.Appendln(text, v.partition, v.unchangedFrom)
	}
	if t := p.trigger; t != nil && t.search != nil {
		text = fmt.Appendln(text, t.planned, t.search.found, len(p.NeedsForce))
	}
	return text
}

// repeats reports whether two records of a schedule are the same, apart from the operators' names. Either may be nil.
func repeats(a, b *delay.Record) bool {
	same := func(g, h delay.Header) bool { return bytes.Equal(g.Key, h.Key) && bytes.Equal(g.Value, h.Value) }
	return a != nil && b != nil && bytes.Equal(a.Value, b.Value) &&
		slices.EqualFunc(without(a.Headers, delay.HeaderDelayChange), without(b.Headers, delay.HeaderDelayChange), same)
}

func hash(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}
