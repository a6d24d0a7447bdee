package inspect

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/sourcelog"
)

const parallelScans = 8

// scanPending counts the pending records that Kafka may delete (retention.ms) before they are due. It reads each source from its
// committed offsets. It also finds each partition's oldest record that is not cancelled.
func (g *gatherer) scanPending(ctx context.Context) error {
	scanning, cancel := searchContext(ctx)
	defer cancel()
	var running errgroup.Group
	running.SetLimit(parallelScans)
	scans := map[*preflight.Source][]*riskCount{}
	for i := range g.facts.Sources {
		s := &g.facts.Sources[i]
		source := g.sources.Of(s.Name)
		retention, limited, _ := preflight.Retention(s.Configs)
		if !g.needsScan(s, source, retention, limited) {
			continue
		}
		for _, oldest := range s.Pending {
			own := g.ownCommitOf(s.Name, oldest.Partition)
			one := newRiskCount(SourcePartition{
				Topic: s.Name, TopicID: g.states[s.Name].ID, ID: oldest.Partition, End: own.end,
				Source: source, Commit: own.set, Progress: g.progressOf(scanning, s.Name, oldest.Partition),
			}, retention)
			scans[s] = append(scans[s], one)
			running.Go(func() error {
				one.run(scanning, g.fetcher.Open(s.Name, oldest.Partition, oldest.Offset))
				return nil
			})
		}
	}
	_ = running.Wait() // Each scan has its own error.
	for s, partitions := range scans {
		g.useScans(s, partitions)
	}
	return g.findTargets(ctx)
}

func (g *gatherer) needsScan(s *preflight.Source, source scheduler.Source, retention time.Duration, limited bool) bool {
	// A record's delay can exceed retention.ms only if max_delay does or did, or if delays may count from the origin-time header.
	defers := slices.ContainsFunc(g.commits[s.Name], func(c ownCommit) bool { return c.defers })
	mayExceed := retention < s.MaxDelay || defers || source.Rules.OriginTime
	protected := s.CarryAuto && preflight.AutoCarryWorks(s.Rights)
	risky := limited && !s.Carry && !protected && mayExceed
	// Also scan the source if Kafka will soon delete its oldest pending record. Only a scan can show whether a later record has
	// cancelled that one, which makes the deletion harmless.
	endangered := preflight.Endangered
	if s.Carry {
		endangered = preflight.CarryBehind
	} else if protected {
		endangered = preflight.AutoCarryBehind
	}
	old := limited && slices.ContainsFunc(s.Pending, func(p preflight.Pending) bool { return endangered(p, retention, g.facts.Now) != "" })
	return risky || old
}

// useScans adds the results of reading a source's partitions to s. It also replaces each partition's entry in
// s.Pending with the oldest record that is not cancelled, or removes the entry if there is none.
func (g *gatherer) useScans(s *preflight.Source, scans []*riskCount) {
	var pending []preflight.Pending
	for k, one := range scans {
		s.Risks = append(s.Risks, one.risk)
		first := s.Pending[k]
		p := one.oldest
		switch {
		case p == nil && one.risk.Err == "":
		case p == nil || p.Offset == first.Offset:
			pending = append(pending, first)
		default:
			pending = append(pending, *p)
		}
	}
	s.Pending = pending
}

// SourcePartition is a source partition with its commit.
type SourcePartition struct {
	Topic    string
	TopicID  offset.TopicID
	ID       int32
	End      int64 // the log's end offset
	Source   scheduler.Source
	Commit   *offset.Set // may be nil
	Progress sourcelog.EarlierRules
}

// Risk reads the partition's records from a stream, and counts those that a retention would delete before they are due.
// It never counts too few, so a retention may be lowered on its result.
func (p SourcePartition) Risk(ctx context.Context, stream kafkaio.Stream, retention time.Duration) preflight.Risk {
	s := newRiskCount(p, retention)
	s.upperBound = true
	s.run(ctx, stream)
	return s.risk
}

// riskCount looks for records in one partition that Kafka may delete before they are due. It counts only records that are not due yet,
// so it need not ask the commit which records were sent.
type riskCount struct {
	SourcePartition

	parser    *delay.Parser
	reader    sourcelog.Reader
	retention time.Duration
	now       int64
	// upperBound counts a copy without a verdict beside its original. Otherwise it is taken to replace it, as most do.
	upperBound bool

	first  uncancelled[preflight.Pending] // the oldest records that are not cancelled so far, at most maxTracked
	atRisk uncancelled[int64]             // the delays of the records that retention could delete before they are due

	risk   preflight.Risk
	oldest *preflight.Pending // the oldest uncancelled record; valid only after finish
}

func newRiskCount(p SourcePartition, retention time.Duration) *riskCount {
	reader := sourcelog.Reader{TopicID: p.TopicID, Readings: p.Commit.Readings(p.Source.NamesPerKey, p.End)}
	return &riskCount{
		SourcePartition: p, parser: reader.NewParser(p.Topic, p.Source.Rules), reader: reader,
		retention: retention, now: wall.Now().UnixMilli(), risk: preflight.Risk{Partition: p.ID},
	}
}

func (s *riskCount) run(ctx context.Context, stream kafkaio.Stream) {
	s.risk.Err = readStream(ctx, stream, func(rec *delay.Record) bool {
		s.add(rec)
		return true
	})
	s.finish()
}

// readStream calls yield for each record, until yield returns false or the read reaches the log end
// offset that the first batch reported. It closes the stream, and returns why the read failed, or "".
func readStream(ctx context.Context, stream kafkaio.Stream, yield func(*delay.Record) bool) (why string) {
	end := int64(-1)
	read := 0
	for b, err := range logread.Batches(ctx, stream) {
		if err != nil {
			return fmt.Sprintf("timed out after %d records", read)
		}
		if b.Err != nil {
			return ErrText(b.Err)
		}
		for i := range b.Records {
			if !yield(&b.Records[i]) {
				return ""
			}
		}
		read += len(b.Records)
		if end < 0 {
			end = b.LogEnd
		}
		if b.Next >= end {
			break
		}
	}
	return ""
}

func (s *riskCount) add(rec *delay.Record) {
	effect := s.reader.EffectOf(rec)
	isOwnCopy := effect.Copy && !effect.Misplaced
	verdict, judged := s.Commit.VerdictOn(rec.Offset)
	switch {
	case isOwnCopy && judged && verdict == offset.CopyRejected:
		return
	case isOwnCopy && !judged && s.upperBound:
		effect.Scoped = sourcelog.Name{}
	default:
		s.first.apply(&effect)
		s.atRisk.apply(&effect)
	}
	if effect.IsCommand() {
		return
	}
	name := effect.Scoped
	req := sourcelog.Judge(s.Source, s.parser, rec, s.Progress)
	refused := req.Refusal
	if s.oldest == nil {
		p := preflight.Pending{Partition: rec.Partition, Offset: rec.Offset, Timestamp: safejson.Time(rec.Timestamp)}
		if refused == nil {
			p.Due = safejson.Time(req.Due)
			p.Target = req.Target
		}
		if !s.first.add(rec.Offset, name, p) {
			s.oldest = new(p)
		}
	}
	wait := req.Due - rec.Timestamp
	if refused == nil && rec.Timestamp >= 0 && req.Due > s.now && wait > s.retention.Milliseconds() && !s.atRisk.add(rec.Offset, name, wait) {
		s.count(wait)
	}
}

func (s *riskCount) count(wait int64) {
	s.risk.Records++
	s.risk.DelayMillis = max(s.risk.DelayMillis, wait)
}

// finish counts the records that Kafka may delete before they are due, and frees the scan's memory. If the partition
// was not read to its end, records with a delay-name are not counted, because the unread part may cancel them.
func (s *riskCount) finish() {
	for _, r := range s.atRisk.records {
		if s.risk.Err == "" || r.name == (sourcelog.Name{}) {
			s.count(r.value)
		}
	}
	for at, r := range s.first.records {
		if s.oldest == nil || at < s.oldest.Offset {
			s.oldest = &r.value
		}
	}
	s.first = uncancelled[preflight.Pending]{}
	s.atRisk = uncancelled[int64]{}
}
