package scheduler

import (
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

// useReadings applies the source's scope of names to the records that no owner has read, and tells the parser from which
// offset a null header is absent. logEnd is negative before the first fetch.
func (sc *scope) useReadings(offsets *offset.Tracker, logEnd int64) {
	before := offsets.Readings()
	offsets.ScopeNames(sc.source.NamesPerKey, logEnd)
	r := offsets.Readings()
	sc.parser.KeepNullsBelow(r.NullsFrom())
	wasPerKey, _ := before.Scope()
	switch perKey, from := r.Scope(); {
	case r.Known() && perKey != sc.source.NamesPerKey:
		sc.log.Warn("sources[].names has changed too often since the oldest pending record: names stay scoped to their keys; give all members the same setting")
	case perKey != wasPerKey && sc.claim.Committed >= 0:
		sc.log.Info("the scope of names changes", zap.String("names", scopeName(perKey)), zap.Int64("from", from))
	}
}

// effectOf returns how a record ends earlier ones. If the record has a null header, it tells the tracker how that was read.
func (sc *scope) effectOf(offsets *offset.Tracker, rec *delay.Record, ahead bool) delay.Effect {
	switch {
	case !delay.HasNull(rec.Headers):
	case sc.parser.KeepsNulls(rec):
		offsets.PinReadings(rec.Offset)
	default:
		offsets.MarkNull(rec.Offset, rec.Timestamp)
		// Release 0.2.0 would set this mark on refusing the record, and would then doubt a commit without it. A scan ahead of
		// the reader must not set it, because that discredits the unread part of a restored prediction.
		if !ahead {
			offsets.MarkExtended()
		}
	}
	return sc.parser.EffectOf(rec)
}

// scopeName returns the value of sources[].names for a scope.
func scopeName(perKey bool) string {
	if perKey {
		return "key"
	}
	return "partition"
}
