package main

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/dev/load"
)

// producerBlock is how many records are generated once and written repeatedly, so that generating
// them is not measured.
const producerBlock = 20_000

// producers compares the CPU time of the scheduler's producer and of sarama's, for the same records.
func (b *bench) producers(ctx context.Context) {
	ours, sarama := alternate(b.o.shortRuns(),
		func(n int) float64 { return b.produceOnce(ctx, n, "ours", openOwn) },
		func(n int) float64 { return b.produceOnce(ctx, n, "sarama", openSarama) })
	b.report.judge(goalProducer, ratioFigure("producer: CPU per record / sarama's AsyncProducer", microseconds, ours, sarama))
}

// produceOnce writes as many records as the flag -n says, and returns the producer's CPU time per record in microseconds.
func (b *bench) produceOnce(ctx context.Context, round int, name string, open func(*cluster, string) writer) float64 {
	f := &fixture{b: b}
	defer f.close()
	records := per(recipe{target: "nowhere", due: at(time.Now())}.make(0, min(producerBlock, b.o.records)), func(r delay.Outgoing) delay.Record {
		return delay.Record{Key: r.Key, Value: r.Value, Headers: r.Headers}
	})
	w := open(b.cluster, f.topic(ctx, "produced"))
	before, t := ownCPU(), transfer{}
	check(errors.Join(try(func() {
		for ; t.records < b.o.records; t.records += len(records) {
			for batch := range slices.Chunk(records, load.BatchRecords) {
				check(w.write(ctx, batch))
			}
		}
	}), w.Close(ctx)))
	t.cpu = ownCPU() - before
	b.say("producer %d of %d, %s: %.2f us of CPU each", round, b.o.shortRuns(), name, t.cpuPerRecord())
	return t.cpuPerRecord()
}

// ownCPU returns the CPU time of this process, with a finer resolution than /proc has.
func ownCPU() time.Duration {
	var u syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
