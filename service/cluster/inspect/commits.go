package inspect

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// ownCommit is a decoded commit that a scheduler wrote for a source partition. Commits for a
// deleted topic that had the same name are excluded.
type ownCommit struct {
	partition int32
	start     int64 // the offset at which a restarted scheduler begins to read
	end       int64 // the log's end offset
	set       *offset.Set
	info      offset.Info
	defers    bool // it lists pending records that the rules refuse
}

// keepCommit decodes a partition's commit and saves it in g.commits for later checks. It skips a commit that cannot be decoded,
// and a partition that has no records left to read.
func (g *gatherer) keepCommit(topic string, partition int32, c connection.Committed, b kafkaadmin.Bounds) {
	set, err := offset.Decode(c.Metadata, g.states[topic].ID, c.Offset)
	start := max(c.Offset, b.Start)
	if err != nil || start >= b.Stable {
		return
	}
	if info, err := offset.Inspect(c.Metadata); err == nil {
		g.commits[topic] = append(g.commits[topic], ownCommit{partition: partition, start: start, end: b.End, set: set, info: info})
	}
}

func (g *gatherer) ownCommitOf(topic string, partition int32) ownCommit {
	if i := slices.IndexFunc(g.commits[topic], func(c ownCommit) bool { return c.partition == partition }); i >= 0 {
		return g.commits[topic][i]
	}
	return ownCommit{}
}

// examineCommits checks whether a restarted scheduler could use each commit: whether its progress records can
// be read, and whether a changed configuration would resend records.
func (g *gatherer) examineCommits(ctx context.Context) error {
	reader, err := setup.ProgressReader(g.config)
	if err != nil {
		return err
	}
	defer reader.Close()
	ctx, cancel := searchContext(ctx)
	defer cancel()
	var running errgroup.Group
	running.SetLimit(parallelScans)
	for i := range g.facts.Sources {
		s := &g.facts.Sources[i]
		s.Commits = make([]preflight.CommitProgress, len(g.commits[s.Name]))
		for k, c := range g.commits[s.Name] {
			found := &s.Commits[k]
			found.Partition = c.partition
			running.Go(func() error {
				if c.info.Progress != nil {
					*found = c.load(ctx, reader)
				} else if scan := newRuleScan(s.Name, g.sources.Of(s.Name), c.set); scan.needed(c.info) {
					found.OtherRules, found.RulesErr = scan.run(ctx, g.fetcher.Open(s.Name, c.partition, c.start))
				}
				return nil
			})
		}
	}
	return running.Wait()
}

// load reads the progress records that a commit refers to, as a restarted scheduler would.
func (c ownCommit) load(ctx context.Context, reader offset.ProgressReader) preflight.CommitProgress {
	_, err := c.set.Load(ctx, reader)
	gone := errors.Is(err, offset.ErrProgressGone)
	return preflight.CommitProgress{
		Partition: c.partition, Exact: true,
		LoadErr: ErrText(err), Gone: gone, Unfinished: err != nil && !gone && ctx.Err() != nil,
	}
}
