package main

import (
	"context"
	"os"
	"time"

	"github.com/prometheus/procfs"

	"delay-scheduler/internal/testing/port"
)

// cost is what one run of a `scheduler dlq` command took.
type cost struct {
	peak float64 // resident MiB
	cpu  float64 // seconds
	read float64 // bytes that the broker wrote meanwhile, to sockets and files; 0: unknown
}

// costGoals are the requirements on a cost. A zero goal requires nothing.
type costGoals struct {
	peak  goal
	cpu   goal // as a multiple of the earlier build's
	reads goal // as a multiple of the topic's size
}

// brokerOutput returns the bytes that the broker has written to any socket or file, or 0 if that is unknown.
func (c *cluster) brokerOutput() int64 {
	if c.server == nil {
		return 0
	}
	if broker, err := procfs.NewProc(c.server.Pid()); err == nil {
		if counters, err := broker.IO(); err == nil {
			return int64(counters.WChar)
		}
	}
	return 0
}

// commandCost runs a command of this build to its end.
func (b *bench) commandCost(ctx context.Context, d *dlq, args ...string) cost {
	return b.costUntil(ctx, d, func() {}, args...)
}

// ingestCost runs the DLQ service of this build until it has stored all dead letters.
func (b *bench) ingestCost(ctx context.Context, in *incident) cost {
	in.Addr = must(port.Free())
	return b.costUntil(ctx, &in.dlq, func() {
		awaitIngest(ctx, in.records, func(ctx context.Context) int {
			metrics, _ := in.Metrics(ctx) // This fails until the service listens.
			return int(metrics["delay_scheduler_incidents_total"])
		})
		check(in.Stop(os.Interrupt, stopWait))
	}, "dlq", "run", "--set", "http.listen="+in.Addr)
}

// costUntil starts a command, calls meanwhile, and waits for the command's end.
func (b *bench) costUntil(ctx context.Context, d *dlq, meanwhile func(), args ...string) (c cost) {
	d.Binary = b.o.bin
	before := b.cluster.brokerOutput()
	check(d.Start(args...))
	defer d.Kill()
	together(ctx, func(context.Context) { meanwhile() }, func(ctx context.Context) {
		for d.Running() {
			u, _ := usageOf(d.Pid()) // It fails once the process has exited.
			c.peak = max(c.peak, float64(u.peak)/(1<<20))
			c.cpu = max(c.cpu, u.cpu.Seconds())
			sleep(ctx, 20*time.Millisecond)
		}
	})
	check(d.Wait())
	c.read = float64(b.cluster.brokerOutput() - before)
	b.say("  %s %v: %.0f MiB, %.1f s of CPU, %.0f MB read", d.Binary, args[:2], c.peak, c.cpu, c.read/1e6)
	return c
}

// compareCosts measures the earlier build and the current one in turn.
func (b *bench) compareCosts(ctx context.Context, name string, in *incident, goals costGoals, measure func(b *bench, run string) cost) {
	s := b.builds(ctx)
	once := *s[0]
	once.o.runs = b.o.longRuns() // Memory and bytes vary little between runs.
	earlier, current := inPairs(builds{&once, s[1]}, measure)
	b.reportCosts(name, in, goals, current, earlier)
}

// reportCosts adds the rows of a command. earlier is nil if only the current build ran.
func (b *bench) reportCosts(name string, in *incident, goals costGoals, current, earlier []cost) {
	add := func(g goal, f figure) {
		if g != (goal{}) {
			f = g.judged(f)
		}
		b.report.add(f)
	}
	row := func(name string, u unit, of func(cost) float64) figure {
		f := medianFigure(name, u, per(current, of))
		if earlier == nil {
			return f
		}
		return f.detail("earlier build: %s", u.format(median(per(earlier, of))))
	}
	add(goals.peak, row(name+": peak RSS", mebibytes, func(c cost) float64 { return c.peak }))
	cpu := func(c cost) float64 { return max(c.cpu, 0.01) } // The kernel counts in steps of 10 ms.
	if earlier == nil {
		b.report.add(row(name+": CPU time", seconds, cpu))
	} else {
		add(goals.cpu, ratioFigure(name+": CPU time / earlier build", seconds, per(current, cpu), per(earlier, cpu)))
	}
	if current[0].read > 0 {
		add(goals.reads, row(name+": broker output / size of the topic", unit{"times", 1}, func(c cost) float64 { return c.read / float64(in.bytes) }))
	}
}
