package scheduler

import (
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// useReadings decides how record headers are interpreted. The setting sources[].names applies only to records that no owner of
// the partition has read yet; earlier records keep the old value. The parser is also told from which offset a header with a null
// value counts as absent. logEnd is negative before the first fetch.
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

// beginStrict refuses delays of ambiguous byte order from an offset on, unless an earlier owner has chosen that offset. The settings
// little-endian and text keep it too, so that their records do not become big-endian after a change to auto.
func (in *intake) beginStrict(offsets *offset.Tracker, from int64) {
	if in.source.Rules.Integers == delay.BigEndian {
		offsets.EndStrict()
		return
	}
	if offsets.BeginStrict(from) {
		in.advanced()
	}
	in.parser.StrictFrom(offsets.Readings().StrictFrom())
}

// markNulls tells the offset tracker whether a header with a null value counted as absent, so that later owners read the record
// the same way.
func (sc *scope) markNulls(offsets *offset.Tracker, rec *delay.Record, ahead bool) {
	switch {
	case !delay.HasNull(rec.Headers):
	case sc.parser.KeepsNulls(rec):
		offsets.PinReadings(rec.Offset)
	default:
		offsets.MarkNull(rec.Offset)
		// Stored commits have this flag for a record with a null header, and their readers expect it. So set the flag, except in
		// the read-ahead scan: there it would invalidate what the commit says about unread records.
		if !ahead {
			offsets.MarkExtended()
		}
	}
}

// scopeName returns the value of the setting sources[].names that corresponds to perKey.
func scopeName(perKey bool) string {
	if perKey {
		return "key"
	}
	return "partition"
}
