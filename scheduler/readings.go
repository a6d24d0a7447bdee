package scheduler

import (
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

// useReadings applies sources[].names to the records that no owner of the partition has read yet; earlier records keep their old
// setting. It also tells the parser from which offset a null header counts as absent. logEnd is negative before the first fetch.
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

// effectOf returns whether a record cancels or replaces earlier records. If a header has a null value, it also tells the offset
// tracker whether that header counted as absent, so that later owners read the record the same way.
func (sc *scope) effectOf(offsets *offset.Tracker, rec *delay.Record, ahead bool) delay.Effect {
	switch {
	case !delay.HasNull(rec.Headers):
	case sc.parser.KeepsNulls(rec):
		offsets.PinReadings(rec.Offset)
	default:
		offsets.MarkNull(rec.Offset, rec.Timestamp)
		// Set the mark that release 0.2.0 sets when it dead-letters a record with a null header. After a rollback, 0.2.0 would
		// distrust a commit without that mark. Skip this when reading ahead: the mark would invalidate what the commit says about
		// unread records.
		if !ahead {
			offsets.MarkExtended()
		}
	}
	return sc.parser.EffectOf(rec)
}

// scopeName returns the value of the setting sources[].names that corresponds to perKey.
func scopeName(perKey bool) string {
	if perKey {
		return "key"
	}
	return "partition"
}
