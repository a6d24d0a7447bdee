package main

import (
	"context"
	"time"
)

// replayRun is the duration in seconds and the peak RSS in MiB of one `scheduler dlq replay`, including its plan.
type replayRun struct{ took, peak float64 }

// baselineReplay compares the two builds' replays of the same dead letters.
func (b *bench) baselineReplay(ctx context.Context) {
	s := b.builds(ctx)
	f := &fixture{b: s[0]}
	defer f.close()
	d := f.dlq(ctx, letters{topic: "nowhere", shuffled: true})
	d.ingest(ctx, b.o.records)
	s[0].replayOnce(ctx, d, "warm-up") // The first replay also changes the incidents' state.
	earlier, current := inPairs(s, func(b *bench, name string) replayRun { return b.replayOnce(ctx, d, name) })
	took := func(r replayRun) float64 { return r.took }
	peak := func(r replayRun) float64 { return r.peak }
	b.report.add(meanRatioFigure("baseline replay: time for "+short(b.o.records)+" / earlier build", seconds, per(current, took), per(earlier, took)))
	b.report.add(meanRatioFigure("baseline replay: peak RSS / earlier build", mebibytes, per(current, peak), per(earlier, peak)))
}

func (b *bench) replayOnce(ctx context.Context, d *dlq, name string) (r replayRun) {
	f := &fixture{b: b}
	defer f.close()
	to := f.topic(ctx, "replayed")
	began := time.Now()
	cost := b.commandCost(ctx, d, "dlq", "replay", d.topic, "--to", to, "--again", "--force", "--yes")
	r.peak = cost.peak
	r.took = time.Since(began).Seconds()
	b.say("replay-%s: %.1f s, %.1f s of CPU, %.0f MiB", name, r.took, cost.cpu, r.peak)
	return r
}
