package inspect

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/progress"
)

// sourcesPerBatch is how many sources share their requests. It bounds the responses, and what is lost if the time runs out.
const sourcesPerBatch = 100

// progress adds to each source its committed offsets and its oldest and newest pending records.
func (g *gatherer) progress(ctx context.Context) error {
	var names []string
	for i := range g.facts.Sources {
		if s := &g.facts.Sources[i]; readable(s) {
			names = append(names, s.Name)
		}
	}
	g.bounds = map[string]map[int32]kafkaadmin.Bounds{}
	for batch := range slices.Chunk(names, sourcesPerBatch) {
		why, err := g.readProgress(ctx, batch)
		for _, name := range batch {
			failure := cmp.Or(err, why[name])
			if failure == nil || ctx.Err() == nil {
				g.sourceNamed(name).PendingErr = ErrText(failure)
			}
		}
	}
	// Take the current time before the slow steps, so that their duration is not added to the age of records.
	g.facts.Now = time.Now()
	return g.findTargets(ctx)
}

// readProgress returns the errors of single topics, or one of all.
func (g *gatherer) readProgress(ctx context.Context, topics []string) (why map[string]error, err error) {
	bounds, why, err := g.admin.AllBounds(ctx, topics...)
	if err != nil || len(bounds) == 0 {
		return why, err
	}
	committed, err := g.admin.LastCommitted(ctx, g.config.Group.ID, slices.Collect(maps.Keys(bounds))...)
	if err != nil {
		return nil, err
	}
	maps.Copy(g.bounds, bounds)
	oldest := map[string]map[int32]int64{}
	newest := map[string]map[int32]int64{}
	for topic := range bounds {
		s := g.sourceNamed(topic)
		first, last := g.keepCommits(s, committed[topic])
		oldest[topic] = first
		if s.Configs["message.timestamp.type"] == "LogAppendTime" {
			newest[topic] = last
		}
	}
	maps.Copy(why, g.readOldest(ctx, oldest))
	g.admin.EachFirstRecord(ctx, newest, g.addNewest) // After an error, the check reports the brokers' clock as unknown.
	for topic := range bounds {
		slices.SortFunc(g.sourceNamed(topic).Pending, func(a, b preflight.Pending) int { return cmp.Compare(a.Partition, b.Partition) })
	}
	return why, nil
}

// keepCommits saves a source's commits, and returns the first and last offset that may be pending in each partition.
func (g *gatherer) keepCommits(s *preflight.Source, committed map[int32]connection.Committed) (first, last map[int32]int64) {
	first = map[int32]int64{}
	last = map[int32]int64{}
	for p, b := range g.bounds[s.Name] {
		if g.full {
			g.keepCommit(s.Name, p, committed[p], b)
		}
		g.keepStart(s.Name, p, committed[p], b)
		if from := max(inspectCommit(s, p, g.states[s.Name].ID, committed[p]), b.Start); from < b.Stable {
			first[p] = from
			last[p] = b.Stable - 1
		}
	}
	return first, last
}

func (g *gatherer) readOldest(ctx context.Context, from map[string]map[int32]int64) (why map[string]error) {
	return EachOldest(ctx, g.admin, g.sources, from, func(rec delay.Record) { g.addOldest(ctx, rec) })
}

func (g *gatherer) addOldest(ctx context.Context, rec delay.Record) {
	g.starts[progress.Source{Topic: rec.Topic, Partition: rec.Partition}].SetFirstRecord(rec.Offset, rec.Timestamp, rec.AppendTime)
	s := g.sourceNamed(rec.Topic)
	s.Pending = append(s.Pending, Pending(rec, g.sources.Of(rec.Topic), g.progressOf(ctx, rec.Topic, rec.Partition)))
}

func (g *gatherer) addNewest(rec delay.Record) {
	s := g.sourceNamed(rec.Topic)
	if stamp := safejson.Time(rec.Timestamp); rec.AppendTime && stamp.After(s.Newest) {
		s.Newest = stamp
	}
}

// findTargets marks the pending records whose target does not exist.
func (g *gatherer) findTargets(ctx context.Context) error {
	var unlisted []*preflight.Pending
	var names []string
	for _, s := range g.facts.Sources {
		for i, p := range s.Pending {
			if p.Target != "" && !g.facts.Topics[p.Target] {
				unlisted = append(unlisted, &s.Pending[i])
				names = append(names, p.Target)
			}
		}
	}
	if names == nil {
		return nil
	}
	found, err := Topics(ctx, g.admin, names)
	if err != nil {
		return err
	}
	for _, t := range found {
		g.facts.Topics[t.Name] = true
	}
	for _, p := range unlisted {
		p.Nowhere = !g.facts.Topics[p.Target]
	}
	return nil
}

// inspectCommit returns the offset from which a partition's records may be pending, or -1 for the log start. It also notes three
// problems in s: records that wait for "scheduler offsets accept", a commit by another program, and a commit that was copied from
// another topic (as by mirroring).
func inspectCommit(s *preflight.Source, partition int32, id offset.TopicID, c connection.Committed) int64 {
	if c.Offset < 0 || c.Metadata == offset.Candidate {
		return c.Offset
	}
	if from, copied := offset.Copied(c.Metadata, id, c.Offset); copied {
		s.OtherTopic = append(s.OtherTopic, partition)
		return from
	}
	switch info, err := offset.Inspect(c.Metadata); {
	case errors.Is(err, offset.ErrForeign), errors.Is(err, offset.ErrNone):
		if s.Foreign == nil {
			s.Foreign = map[int32]string{}
		}
		s.Foreign[partition] = MetadataProblem(err)
	case err == nil && info.Hold != nil && !info.Hold.Decided:
		s.Held = append(s.Held, partition)
	}
	return c.Offset
}
