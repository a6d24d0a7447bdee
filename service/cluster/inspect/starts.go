package inspect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/progress"
	"delay-scheduler/service/cluster/sourcelog"
)

// parallelHeads is how many partitions are sampled at one time. Those of one broker share their fetches.
const parallelHeads = 32

// keepStart saves what is known so far of how a scheduler would start a partition.
func (g *gatherer) keepStart(topic string, partition int32, c connection.Committed, b kafkaadmin.Bounds) {
	g.starts[progress.Source{Topic: topic, Partition: partition}] = &evidence.Facts{
		TopicID: g.states[topic].ID, Committed: c.Offset, Metadata: c.Metadata, Epoch: c.Epoch, ExactlyOnce: g.config.ExactlyOnce(),
		LogStart: b.Start, LogEnd: b.Stable, Now: time.Now(), KeptFor: g.keptFor(),
	}
}

func (g *gatherer) keptFor() time.Duration {
	for _, b := range g.facts.Brokers {
		if minutes, err := strconv.ParseInt(b.Configs["offsets.retention.minutes"], 10, 32); err == nil {
			return time.Duration(min(minutes, 100*365*24*60)) * time.Minute
		}
	}
	return evidence.DefaultKeptFor
}

// examineStarts decides for each source partition what a scheduler would decide if it started now.
func (g *gatherer) examineStarts(ctx context.Context) error {
	others := g.otherGroups(ctx)
	g.leftSources(ctx)
	g.leftSchedules(ctx)
	ctx, cancel := searchContext(ctx)
	defer cancel()
	wanted := map[progress.Source]*evidence.Traces{}
	for at, f := range g.starts {
		f.Others = others.CommitsOf(at.Topic, at.Partition)
		if evidence.Classify(f.TopicID, f.Committed, f.Metadata).NeedsCheckpoint() {
			wanted[at] = &f.Traces
		}
	}
	unsearched := g.findCheckpoints(ctx, wanted)
	if unsearched == nil {
		unsearched = g.restoreExpired(ctx)
	}
	partitions := slices.SortedFunc(maps.Keys(g.starts), compareSources)
	starts := make([]preflight.Start, len(partitions))
	var running errgroup.Group
	running.SetLimit(parallelHeads)
	for k, at := range partitions {
		if unsearched != nil && wanted[at] != nil {
			starts[k] = preflight.Start{Partition: at.Partition, SearchErr: ErrText(unsearched)}
			continue
		}
		running.Go(func() error {
			starts[k] = g.examineStart(ctx, at)
			return nil
		})
	}
	_ = running.Wait() // Each Start has its own error.
	for k, at := range partitions {
		if starts[k] != (preflight.Start{Partition: at.Partition}) {
			source := g.sourceNamed(at.Topic)
			source.Starts = append(source.Starts, starts[k])
		}
	}
	return nil
}

// findCheckpoints searches the progress topic. It drops the start of a partition that has committed since its commit was read,
// because the checkpoint of that new commit would look like the trace of a lost one.
func (g *gatherer) findCheckpoints(ctx context.Context, wanted map[progress.Source]*evidence.Traces) error {
	if err := progress.FindTraces(ctx, g.config, g.admin, wanted); err != nil {
		return err
	}
	topics := map[string]bool{}
	for at, traces := range wanted {
		if traces.Checkpoint != nil {
			topics[at.Topic] = true
		}
	}
	if len(topics) == 0 {
		return nil
	}
	commits, err := g.admin.LastCommitted(ctx, g.config.Group.ID, slices.Collect(maps.Keys(topics))...)
	for at := range wanted {
		if now, read := commits[at.Topic][at.Partition]; read && now.Metadata != g.starts[at].Metadata {
			delete(g.starts, at)
		}
	}
	return err
}

func compareSources(a, b progress.Source) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

func (g *gatherer) examineStart(ctx context.Context, at progress.Source) preflight.Start {
	f := g.starts[at]
	start := preflight.Start{Partition: at.Partition}
	kind := f.Commit()
	if kind == evidence.Restored {
		return restoredStart(at.Partition, f)
	}
	if kind == evidence.Mirrored { // It has a finding of its own.
		return start
	}
	// The scheduler looks at whose records a topic has only without a commit. A hold from then is explained here too.
	uncommitted := kind.Missing()
	candidate := g.sources.Of(at.Topic).Candidate && f.LogStart < f.LogEnd
	var head logHead
	if candidate && (uncommitted || holds(f)) {
		head = g.readHead(ctx, at, f.LogStart)
	}
	if head.err != "" {
		start.Err = head.err
		return start
	}
	start.FrameworkRetries = head.Framework
	if candidate && uncommitted && !head.Ours {
		return start // The scheduler ignores the partition so far.
	}
	if uncommitted {
		f.FrameworkBelow = head.FrameworkBelow
	}
	gap := evidence.FindGap(*f)
	start.Lost = gap.Lost
	start.Unaccounted = gap.Unaccounted
	d := evidence.Decide(*f)
	start.Holds = d.Action == evidence.Hold
	start.Why = d.Why
	start.OtherGroup = d.OtherGroup
	if conflictsWith(f, d.OtherGroup) {
		start.Why = fmt.Sprintf("scheduler group %q and this group have each sent records that the other has not, so neither's progress can be copied", d.OtherGroup)
		start.OtherGroup = ""
	}
	if d.Unordered == nil {
		return start
	}
	group, unread := g.findContinued(ctx, at, &d)
	switch {
	case unread != "":
		start.NeedsProof = true
		start.Why = "the records cannot be read: " + unread
	case group != "":
		start.OtherGroup = group
		start.Why = evidence.WhyContinued(group)
	default:
		start.Holds = false
		start.Why = ""
		start.OtherGroup = ""
	}
	return start
}

// conflictsWith reports whether our commit and a group's prove that "offsets copy" would answer with a conflict.
func conflictsWith(f *evidence.Facts, group string) bool {
	i := slices.IndexFunc(f.Others, func(c evidence.OtherCommit) bool { return c.Group == group })
	if i < 0 || f.Commit() != evidence.Own {
		return false
	}
	ours, _ := offset.Decode(f.Metadata, f.TopicID, f.Committed) // Commit has decoded it.
	theirs, err := offset.Decode(f.Others[i].Metadata, f.TopicID, f.Others[i].Offset)
	return err == nil && ours.ConflictsWith(theirs)
}

// findContinued reads the records that decide a conditional hold. It returns a group that has completed one which is pending in our
// commit, or "". unread says why the read did not finish.
func (g *gatherer) findContinued(ctx context.Context, at progress.Source, d *evidence.Decision) (group, unread string) {
	f := g.starts[at]
	end := min(d.Unordered.Reached(), f.LogEnd)
	if d.Hold.From >= end {
		return "", ""
	}
	source := g.sources.Of(at.Topic)
	reader := sourcelog.Reader{TopicID: f.TopicID, Readings: d.Unordered.Own.Readings(source.NamesPerKey, f.LogEnd)}
	parser := reader.NewParser(at.Topic, source.Rules)
	unread = readStream(ctx, g.fetcher.Open(at.Topic, at.Partition, d.Hold.From), func(rec *delay.Record) bool {
		group = reader.ContinuedBy(d.Unordered, source, parser, rec)
		return group == "" && rec.Offset+1 < end
	})
	return group, unread
}

func holds(f *evidence.Facts) bool {
	info, err := offset.Inspect(f.Metadata)
	return err == nil && info.Hold != nil && !info.Hold.Decided
}

// logHead says whose records a partition begins with.
type logHead struct {
	decide.Head

	err string // why the records could not be read
}

func (g *gatherer) readHead(ctx context.Context, at progress.Source, from int64) (head logHead) {
	rules := g.sources.Of(at.Topic).Rules
	read := 0
	head.err = readStream(ctx, g.fetcher.Open(at.Topic, at.Partition, from), func(rec *delay.Record) bool {
		read++
		return !head.Add(rules, *rec) && read < decide.ForeignAfter
	})
	return head
}
