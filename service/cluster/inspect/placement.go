package inspect

import (
	"bytes"
	"context"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/placement"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/sourcelog"
)

// samplePlacement reads at most placementOffsets records from each of at most placementPartitions partitions of a source.
const placementOffsets, placementPartitions = 1000, 8

// samplePlacement samples each source for signs that one key goes to two partitions, so that a cancel could miss its pending
// record. It ignores read errors, which other checks report.
func (g *gatherer) samplePlacement(ctx context.Context) error {
	ctx, cancel := searchContext(ctx)
	defer cancel()
	var running errgroup.Group
	running.SetLimit(parallelHeads)
	for i := range g.facts.Sources {
		if s := &g.facts.Sources[i]; len(s.Partitions) > 1 && len(s.Pending) > 0 {
			running.Go(func() error { return g.sampleSource(ctx, s) })
		}
	}
	return running.Wait()
}

func (g *gatherer) sampleSource(ctx context.Context, s *preflight.Source) error {
	source := g.sources.Of(s.Name)
	sample := keySample{source: source, parser: delay.NewParser(s.Name, source.Rules), now: wall.Now().UnixMilli(), pending: map[placedName]bool{}}
	for _, oldest := range s.Pending[:min(len(s.Pending), placementPartitions)] {
		r := kafkaio.Range{From: oldest.Offset, Below: min(oldest.Offset+placementOffsets, g.bounds[s.Name][oldest.Partition].Stable)}
		if r.From < r.Below {
			sample.progress = g.progressOf(ctx, s.Name, oldest.Partition)
			_ = logread.Sample(ctx, g.fetcher.Recall(s.Name, oldest.Partition, g.states[s.Name].ID, []kafkaio.Range{r}), sample.add)
		}
	}
	sample.describe(s)
	if ctx.Err() != nil {
		return errOutOfTime
	}
	return nil
}

// keySample collects the keys and partitions of two kinds of records in a source: those with a delay-name that are not due yet,
// and cancels.
type keySample struct {
	source   scheduler.Source
	parser   *delay.Parser
	now      int64
	progress sourcelog.EarlierRules // of the partition that is being read

	pending map[placedName]bool
	cancels []placement.Placed
}

type placedName struct {
	key, name string
	partition int32
}

func (k *keySample) add(rec *delay.Record) {
	effect := delay.EffectOf(rec)
	if effect.Name == nil || delay.IsVerdictRequest(rec) {
		// Skip records without a name, and records that ask the scheduler to commit (delay.VerdictRequest). The latter look like
		// cancels, but their key does not decide their partition.
		return
	}
	name := placedName{string(rec.Key), string(effect.Name), rec.Partition}
	delete(k.pending, name)
	if effect.Kind == delay.Cancels {
		k.cancels = append(k.cancels, placement.Placed{Key: bytes.Clone(rec.Key), Partition: rec.Partition})
	} else if req := sourcelog.Judge(k.source, k.parser, rec, k.progress); req.Refusal == nil && req.Due > k.now {
		k.pending[name] = true
	}
}

func (k *keySample) describe(s *preflight.Source) {
	var keys []placement.Placed
	for n := range k.pending {
		keys = append(keys, placement.Placed{Key: []byte(n.key), Partition: n.partition})
	}
	count := int32(len(s.Partitions))
	split, found := placement.Detect(keys, count)
	if !found && len(keys) > 0 {
		// Repeat the detection with the cancels' keys included, to find producers that use another partitioner. Ignore a mismatch that
		// comes from partitions being added to the topic: a cancel that was written before the topic grew is harmless.
		split, found = placement.Detect(append(keys, k.cancels...), count)
		found = found && !split.Grown()
	}
	if found {
		s.Misplaced = split.String()
	}
}
