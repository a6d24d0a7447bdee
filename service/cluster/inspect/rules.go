package inspect

import (
	"context"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/sourcelog"
)

// ruleScan checks whether a restart with the current configuration would lose track of which records were sent. Without the
// progress topic, a commit only says that records due before some time were sent, and new settings can change due times. The
// scheduler then sends the affected records again, or stops the partition under exactly-once.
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

// needed reports whether the commit identifies sent records by due time and was written under other settings. If so, the
// partition must be read, because only a record's headers show whether the changed settings affect it.
func (s *ruleScan) needed(info offset.Info) bool {
	tracker := s.commit.Restart(s.set.Offset)
	if !tracker.Restoring() { // The commit does not depend on due times: it lists no sent records, or lists their exact offsets.
		return false
	}
	differs := rulesDiffer(s.set, s.source, tracker)
	return slices.ContainsFunc(info.Segments, func(seg offset.SegmentInfo) bool {
		return (differs || seg.Stale) && !seg.Whole && (seg.Horizon != nil || len(seg.Lanes) > 0)
	})
}

// rulesDiffer reports whether the settings have changed since the commit from which tracker was restored. The upper 32 bits of a
// fingerprint hash the settings that make a record invalid. Snapshot gives the current hash as a commit stores it.
func rulesDiffer(set *offset.Set, source scheduler.Source, tracker *offset.Tracker) bool {
	return !set.SameDues(source.Fingerprint) || tracker.Snapshot().Fingerprint>>32 != set.Fingerprint>>32
}

// run reads the records that the commit covers. It stops at the first record for which the commit
// cannot tell whether it was sent.
func (s *ruleScan) run(ctx context.Context, stream kafkaio.Stream) (unsure bool, why string) {
	reached := s.set.Reached()
	why = readStream(ctx, stream, func(rec *delay.Record) bool {
		unsure = rec.Offset < reached && s.unsure(rec)
		return !unsure && rec.Offset+1 < reached
	})
	return unsure, why
}

// unsure reports whether a restarted scheduler would be unable to tell from the commit if rec was already sent.
func (s *ruleScan) unsure(rec *delay.Record) bool {
	effect := s.reader.EffectOf(rec)
	if effect.IsCommand() {
		return false
	}
	outcome := sourcelog.Judge(s.source, s.parser, rec, &s.commit)
	req := outcome.Request
	ref := outcome.Refusal
	s.commit.Extended = s.commit.Extended || ref != nil && effect.Extended
	tracker := s.commit.Tracker(rec.Offset)
	s.source.MarkReread(tracker, s.set.Hold, s.parser, rec, &req, ref)
	due := req.Due
	fromRules := req.FromRules
	if ref != nil {
		due = offset.Refused
		fromRules = fromRules || ref.FromRules
	}
	record := decide.Record{Record: rec, Request: &req, Refusal: ref, Copy: s.reader.CopyOf(rec, effect)}
	if fate := decide.Held(decide.Situation{Hold: s.set.Hold, Offsets: tracker}, record).Fate; fate == offset.Kept || fate == offset.Dropped {
		return false
	}
	tracker.Read(rec.Offset, due, offset.LaneOf(req.Target), fromRules)
	return tracker.Unsure()
}
