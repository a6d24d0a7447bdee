package delay

import (
	"math"

	"delay-scheduler/delay/internal/dialect"
)

// A header with a null value counts as absent, so an earlier header of the same name applies. But a commit says from which
// offset that holds (see offset.Readings). Its writer read the nulls below that offset as empty values, and the commit is right
// only if those records are still parsed that way.

// HasNull reports whether a header that the scheduler reads is null, so that KeepNullsBelow can change its meaning.
func HasNull(headers []Header) bool {
	for i := range headers {
		if headers[i].Value == nil && isRead(headers[i:i+1]) {
			return true
		}
	}
	return false
}

func isRead(header []Header) bool {
	var f fields
	f.collect(header, true)
	return f != fields{} || dialect.Lookup(header[0].Key) != nil
}

// KeepNullsBelow makes the parser treat a null header as an empty value instead of ignoring it.
// This applies to records below the given offset, and to later copies of them (see Copy).
func (p *Parser) KeepNullsBelow(offset int64) { p.nullsFrom = offset }

// KeepsNulls reports whether the parser treats rec's null headers as empty values instead of ignoring them.
func (p *Parser) KeepsNulls(rec *Record) bool { return keepsNulls(rec, p.nullsFrom) }

// EffectOf returns how rec replaces or cancels earlier records. Unlike the package-level EffectOf, it
// treats null headers as empty values in records below the offset given to KeepNullsBelow.
func (p *Parser) EffectOf(rec *Record) Effect { return EffectKeepingNulls(rec, p.nullsFrom) }

// EffectKeepingNulls is like EffectOf, but treats null headers as empty values.
// It does so only if rec was first written below the given offset.
func EffectKeepingNulls(rec *Record, below int64) Effect {
	return effectOf(rec, keepsNulls(rec, below))
}

// allOffsets is the argument of KeepNullsBelow that makes the parser treat null headers as empty values in every record.
const allOffsets = math.MaxInt64

func keepsNulls(rec *Record, below int64) bool {
	return below > 0 && HasNull(rec.Headers) && FirstOffset(rec) < below
}

// FirstOffset returns the offset at which the producer wrote a record. It is lower than rec.Offset only if
// rec is a later copy, with a delay-carry header.
func FirstOffset(rec *Record) int64 {
	if c, ok := copyIn(rec); ok {
		return min(c.First, rec.Offset)
	}
	return rec.Offset
}
