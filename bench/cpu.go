package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
)

// steadyCPU compares the CPU time of forwarding steady traffic with that of a plain producer that makes the same appends.
func (b *bench) steadyCPU(ctx context.Context) {
	for _, rate := range []int{max(b.o.rate/10, 1), b.o.rate} {
		b := b.windowed(b.o.window)
		b.o.rate = rate
		var runs []precisionRun
		ours, plain := alternate(b.o.pairedRuns(), func(int) float64 {
			runs = append(runs, b.forwardWithPrecision(ctx, precisions[0]))
			return runs[len(runs)-1].core
		}, func(int) float64 { return b.plainProducerCPU(ctx) })
		name := "steady " + short(rate) + "/s"
		b.report.judge(goalSteadyCPU, ratioFigure(name+": CPU / plain producer", percent, ours, plain))
		reportFaults(b.report, name+" for CPU", runs...)
	}
}

// plainProducerCPU writes records at random milliseconds with franz-go, and returns this process's CPU time in percent of a core.
// The records are generated beforehand.
func (b *bench) plainProducerCPU(ctx context.Context) float64 {
	f := &fixture{b: b}
	defer f.close()
	topic := f.topic(ctx, "plain")
	client := must(kgo.NewClient(kgo.SeedBrokers(b.cluster.brokers...), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression())))
	defer client.Close()
	start := time.Now().Add(steadyWarmUp)
	instants := randomInstants(start, steadyWarmUp+b.o.window, b.o.rate)
	records := per(recipe{target: topic, due: at(start)}.make(0, len(instants)), func(r delay.Outgoing) *kgo.Record {
		return &kgo.Record{Key: r.Key, Value: r.Value, Headers: per(r.Headers, func(h delay.Header) kgo.RecordHeader {
			return kgo.RecordHeader{Key: string(h.Key), Value: h.Value}
		})}
	})
	var failures errgroup.Group
	var core float64
	together(ctx, func(ctx context.Context) {
		atInstants(ctx, instants, func(from, below int) {
			for _, r := range records[from:below] {
				client.Produce(ctx, r, func(_ *kgo.Record, err error) {
					if err != nil {
						failures.Go(func() error { return fmt.Errorf("write with the plain producer: %w", err) })
					}
				})
			}
		})
		check(client.Flush(ctx))
	}, func(ctx context.Context) {
		sleep(ctx, time.Until(start.Add(steadyWarmUp)))
		began, before := time.Now(), ownCPU()
		sleep(ctx, b.o.window)
		core = 100 * (ownCPU() - before).Seconds() / time.Since(began).Seconds()
	})
	check(failures.Wait())
	b.say("plain producer: %.1f%% of a core", core)
	return core
}
