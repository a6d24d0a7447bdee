// Package sourcelog lets code outside the partition loop interpret a source partition as the scheduler does.
// It tells which earlier records a record cancels or replaces, and which records a commit marks as completed.
package sourcelog

import (
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
)

// Effect says which earlier records of its partition a record cancels or replaces.
type Effect struct {
	delay.Effect

	// Scoped is the hash of the record's delay-name or delay-cancel header, together with whether that name matches only records
	// with the same key.
	Scoped Name
	// Cancelled lists the offsets that the record cancels, if it is a valid control record (a cancel by offset). Otherwise it is
	// nil.
	Cancelled []int64
	// Origin is the offset and timestamp with which the record was first written. They differ from the record's own only if it is
	// a copy of an earlier pending record.
	Origin Origin

	// The fields Of, Held and Misplaced are set only if the record is a copy of an earlier pending record, as written by carry, a
	// release or a reschedule.
	Of        int64 // the offset of the record that the copy replaces
	Held      bool  // the replaced record was waiting for "scheduler offsets accept"
	Misplaced bool  // the copy was made for another topic or partition, or Of is not an earlier offset; ignore Of
}

// Origin is the offset and the timestamp in a record's delay-id.
type Origin struct{ Offset, Timestamp int64 }

// Reader interprets the records of one partition in the same way as the scheduler that owns the partition.
type Reader struct {
	TopicID  offset.TopicID
	Readings offset.Readings // from the commit: how null headers and delay-names are interpreted at each offset
}

// NewParser returns a parser for the partition's records.
func (r Reader) NewParser(topic string, rules *delay.Rules) *delay.Parser {
	p := delay.NewParser(topic, rules)
	p.KeepNullsBelow(r.Readings.NullsFrom())
	p.StrictFrom(r.Readings.StrictFrom())
	return p
}

// EffectOf returns which earlier records rec cancels or replaces.
func (r Reader) EffectOf(rec *delay.Record) Effect {
	id := r.TopicID
	e := Effect{Effect: delay.EffectKeepingNulls(rec, r.Readings.NullsFrom()), Origin: Origin{rec.Offset, rec.Timestamp}}
	switch {
	case e.Copy:
		c := decide.ReadCopy(rec, id, rec.Partition)
		e.Origin = Origin{c.First, c.Timestamp}
		e.Of = c.Of
		e.Held = c.Held
		e.Misplaced = !c.Own
	case e.Kind == delay.Controls:
		if c, err := delay.ReadControl(rec); err == nil && c.For(id.String()) {
			e.Cancelled = c.Offsets
		}
	}
	if e.Name != nil {
		e.Scoped = newName(e.Name, rec.Key, r.Readings.PerKey(min(e.Origin.Offset, rec.Offset)))
	}
	return e
}

// CopyOf returns the header of a record with the effect e, or nil if it is no copy.
func (r Reader) CopyOf(rec *delay.Record, e Effect) *decide.Copy {
	if !e.Copy {
		return nil
	}
	return new(decide.ReadCopy(rec, r.TopicID, rec.Partition))
}

// NameOf returns the delay-name that rec, the record with this effect, sets or cancels.
func (e *Effect) NameOf(rec *delay.Record) decide.Name {
	return decide.Name{Name: e.Name, Key: rec.Key, PerKey: e.Scoped.perKey}
}

// OriginOf returns the offset and timestamp with which a record was first written. It is cheaper than EffectOf.
func OriginOf(rec *delay.Record) Origin {
	if c, err := delay.ReadCopy(rec); err == nil {
		return Origin{c.First, c.Timestamp}
	}
	return Origin{rec.Offset, rec.Timestamp}
}

// IsCommand reports whether the record only cancels other records, by name or by offset. The scheduler neither forwards nor
// dead-letters such a record.
func (e *Effect) IsCommand() bool { return e.Kind == delay.Cancels || e.Cancelled != nil }
