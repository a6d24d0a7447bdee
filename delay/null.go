package delay

import (
	"math"

	"delay-scheduler/delay/internal/dialect"
)

// A header with a null value is absent, so an earlier header of the same name applies. Releases up to 0.2.0 read it as an
// empty value, and mostly refuse the record. The records that they have judged must still be read their way.

// HasNull reports whether a header that the scheduler reads is null, so that release 0.2.0 may read the record differently.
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

// KeepNullsBelow makes the parser read null headers as release 0.2.0 does, in the records below an offset and in their copies.
func (p *Parser) KeepNullsBelow(offset int64) { p.nullsFrom = offset }

// KeepsNulls reports whether the parser reads the null headers of rec as release 0.2.0 does.
func (p *Parser) KeepsNulls(rec *Record) bool { return keepsNulls(rec, p.nullsFrom) }

// EffectOf is like the function EffectOf, but obeys KeepNullsBelow.
func (p *Parser) EffectOf(rec *Record) Effect { return EffectKeepingNulls(rec, p.nullsFrom) }

// EffectKeepingNulls is like EffectOf, but reads null headers as Parser.KeepNullsBelow describes.
func EffectKeepingNulls(rec *Record, below int64) Effect {
	return effectOf(rec, keepsNulls(rec, below))
}

// allOffsets as the argument of KeepNullsBelow keeps the null headers of every record.
const allOffsets = math.MaxInt64

func keepsNulls(rec *Record, below int64) bool {
	return below > 0 && HasNull(rec.Headers) && FirstOffset(rec) < below
}

// FirstOffset returns the offset at which a record was first written. It is lower than rec.Offset only for a copy.
func FirstOffset(rec *Record) int64 {
	if c, ok := copyIn(rec); ok {
		return min(c.First, rec.Offset)
	}
	return rec.Offset
}
