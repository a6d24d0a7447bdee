package main

import (
	"context"
	"time"

	"delay-scheduler/service/dev/load"
)

// probeEvery is the interval between the appends of probeIdle. It is long enough that no append waits for another.
const probeEvery = 20 * time.Millisecond

// warmUp writes and copies as many records as a measurement does, to warm up the broker's JVM. A JVM that has just started is
// several times slower, which would distort the first run and the measurement of idle append latency.
func (b *bench) warmUp(ctx context.Context) {
	b.say("warm-up of the broker")
	f := b.fixture(ctx)
	defer f.close()
	b.fill(ctx, f.source, b.o.records, recipe{target: f.target, due: at(time.Now())}.make)
	b.copy(ctx, f.source, f.target, openOwn)
	// Also warm up the broker's code for small requests.
	b.cluster.appendAt(ctx, f.source, randomInstants(time.Now(), b.o.probe, b.o.rate))
}

// warmUpTransactions runs thousands of small transactions. A burst has only about 50, too few for the JVM to compile the broker's
// code for them. It would then compile during the measured runs, on the same cores.
func (b *bench) warmUpTransactions(ctx context.Context) {
	b.say("warm-up of the broker's transactions")
	f := b.fixture(ctx)
	defer f.close()
	p := f.start(ctx, settings{exactlyOnce: true, interval: time.Millisecond})
	b.brief(b.o.length).usualTraffic(ctx, p, "transactions-warm-up", f.target)
}

// probeIdle measures how long an append to the idle broker takes. That is a lower bound on lateness.
func (b *bench) probeIdle(ctx context.Context) {
	f := &fixture{b: b}
	defer f.close()
	topic := f.topic(ctx, "probe")
	dueNow := recipe{target: topic, due: func(int) time.Time { return time.Now() }}
	b.cluster.withSender(ctx, 0, func(s *load.Sender) {
		check(s.Resolve(ctx, topic))
		must(load.Every(probeEvery, int(b.o.probe/probeEvery)).Run(ctx, time.Now(), func(_ time.Time, first, n int) error {
			return s.Send(ctx, topic, dueNow.make(first, n))
		}))
	})
	late, m := spreadOf(b.cluster.read(ctx, topic).lateness()), &b.report.Machine
	m.Probed, m.IdleP50, m.IdleP99 = true, int64(late.P50), int64(late.P99)
	b.say("idle probe: an append takes p50 %.0f, p99 %.0f, max %.0f ms", late.P50, late.P99, late.Max)
}

// warmUpRefetches delivers the workload once without reporting it. In its first minute of refetches, the broker's JIT compiler
// takes up to a fifth of two processors.
func (b *bench) warmUpRefetches(ctx context.Context, w readsRow, brokers []string) {
	b.say("  warm-up of the broker")
	f := b.fixture(ctx)
	defer f.close()
	p := f.startForReads(ctx, w, brokers)
	_, first := f.loadForReads(ctx, w, p)
	sleep(ctx, time.Until(first))
	b.awaitAppended(ctx, f.target, w.records)
	p.stop()
}
