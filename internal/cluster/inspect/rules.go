package inspect

import (
	"context"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cluster/sourcelog"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

// ruleScan checks whether a restart with the current configuration would lose track of which records were sent.
// Without the progress topic, a commit identifies sent records by due time, and a new configuration can change
// due times. A scheduler that loses track of a record sends it again, or stops the partition under exactly-once.
type ruleScan struct {
	source scheduler.Source
	reader sourcelog.Reader
	parser *delay.Parser
	set    *offset.Set
	commit sourcelog.Rebuild
}

func newRuleScan(topic string, source scheduler.Source, set *offset.Set) *ruleScan {
	reader := sourcelog.Reader{TopicID: set.TopicID, Readings: set.Readings(source.NamesPerKey, set.Reached())}
	return &ruleScan{
		source: source, reader: reader, parser: reader.NewParser(topic, source.Rules), set: set,
		commit: sourcelog.Rebuild{TopicID: set.TopicID, Fingerprint: source.Fingerprint, Set: set},
	}
}

// needed reports whether the partition must be read to find out if a configuration change would resend records. It must be read
// if the commit identifies sent records by due time and was written under other settings, because only a record's headers show
// whether the changed settings affect that record.
func (s *ruleScan) needed(info offset.Info) bool {
	tracker := s.commit.Restart(s.set.Offset)
	if !tracker.Restoring() { // The commit does not depend on due times: it lists no sent records, or lists their exact offsets.
		return false
	}
	// Compare the current settings with the commit's: first those that decide due times, then those that make a record invalid.
	// The latter are hashed into the fingerprint's upper 32 bits. Take those bits from the tracker, which stores them in the same
	// form as a commit does.
	differs := !s.set.SameDues(s.source.Fingerprint) || tracker.Snapshot().Fingerprint>>32 != s.set.Fingerprint>>32
	return slices.ContainsFunc(info.Segments, func(seg offset.SegmentInfo) bool {
		return (differs || seg.Stale) && !seg.Whole && (seg.Horizon != nil || len(seg.Lanes) > 0)
	})
}

// run reads the records that the commit covers. It stops at the first record for which the commit
// cannot tell whether it was sent.
func (s *ruleScan) run(ctx context.Context, stream scheduler.Stream) (unsure bool, why string) {
	reached := s.set.Reached()
	why = readStream(ctx, stream, func(rec *delay.Record) bool {
		unsure = rec.Offset < reached && s.unsure(rec)
		return !unsure && rec.Offset+1 < reached
	})
	return unsure, why
}

// unsure reports whether the commit leaves it unknown if rec was sent. It looks rec up as a restarted scheduler would.
func (s *ruleScan) unsure(rec *delay.Record) bool {
	effect := s.reader.EffectOf(rec)
	if effect.IsCommand() {
		return false
	}
	req, ref := s.source.Judge(s.parser, rec)
	s.commit.Extended = s.commit.Extended || ref != nil && effect.Extended
	tracker := s.commit.Tracker(rec.Offset)
	s.source.MarkReread(tracker, s.set.Hold, s.parser, rec, &req, ref)
	due, heldBy, fromRules := req.Due, req.Due, req.FromRules
	if ref != nil {
		due, heldBy, fromRules = offset.Refused, rec.Timestamp, fromRules || ref.FromRules
	}
	if fate := s.set.Hold.Fate(rec.Offset, heldBy); fate == offset.Kept || fate == offset.Dropped {
		return false
	}
	tracker.Read(rec.Offset, due, offset.LaneOf(req.Target), fromRules)
	return tracker.Unsure()
}
