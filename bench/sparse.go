package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

const (
	// With one timer in timerEvery records and batches of timerBatchBytes, the timers' batches are 5% of the log.
	timerEvery      = 1000
	timerBatchBytes = 16 << 10
	// sparseRoundTrip is the latency at which reading through the gaps between those batches is faster than skipping them.
	sparseRoundTrip = 5 * time.Millisecond
)

var (
	goalSparseRestart = goal{must: 0.25}
	// goalSparseSearch allows for a listing, which fetches its page again, and for the members' reports.
	goalSparseSearch = goal{must: 2}
)

// sparse counts what restarts and searches fetch from a source in which few records are pending. It counts the bytes at a proxy,
// and compares the time of a restart with the earlier build's on a slower link.
func (b *bench) sparse(ctx context.Context) {
	f := &fixture{b: b}
	defer f.close()
	c := f.countedCluster(testkafka.WithOptimizer(), testkafka.WithHeap(heap))
	c.sparseSearches(ctx)
	for _, used := range []int{1, partitions} {
		c.sparseRestarts(ctx, used)
	}
}

func (c countedCluster) sparseSearches(ctx context.Context) {
	f := c.fixture(ctx)
	defer f.close()
	n := max(c.o.records/2, 1)
	c.say("searches with one timer before %d delivered records", n)
	p, _ := c.startWithTimers(ctx, f, n, n, 1)
	restart := c.mebibytesFetched(func() { c.restartOnce(ctx, p, 1, "sparse") })
	p.awaitReady(ctx)
	p.stop()
	for _, args := range [][]string{{"pending", "list"}, {"pending", "stats"}, {"offsets", "show", "--read", strconv.Itoa(n)}} {
		search := c.mebibytesFetched(func() { must(p.Command(ctx, args...)) })
		name := fmt.Sprintf("%s %s with 1 pending before %s done: bytes / restart", args[0], args[1], short(n))
		c.report.judge(goalSparseSearch, quotientFigure(name, search/restart).detail("%.2f MiB against %.2f MiB", search, restart))
	}
}

func (c countedCluster) sparseRestarts(ctx context.Context, used int) {
	f := c.fixture(ctx)
	defer f.close()
	n := c.o.records
	name := fmt.Sprintf("restart with 1 in %d of %s pending, in %d of the partitions", timerEvery, short(n), used)
	c.say("%s", name)
	p, timers := c.startWithTimers(ctx, f, n, timerEvery, used)
	whole := c.mebibytesFetched(func() { c.cluster.plainRead(ctx, f.source, n) })
	fetched := repeat(c.o.pairedRuns(), func(int) float64 {
		return c.mebibytesFetched(func() { c.restartOnce(ctx, p, timers, "sparse") })
	})
	c.report.judge(goalSparseRestart, quotientFigure(name+": bytes / log", median(fetched)/whole).detail("%.1f MiB of %.1f MiB", median(fetched), whole))

	c.proxy.Play(nil) // A proxy that counts adds no latency.
	defer c.proxy.Play(c.counts)
	c.proxy.Delay(sparseRoundTrip)
	defer c.proxy.Resume()
	s := c.builds(ctx)
	earlier, current := inPairs(s, func(b *bench, run string) float64 {
		p.Binary = b.o.bin
		r := c.restartOnce(ctx, p, timers, "sparse-"+run)
		c.say("  %s: joined after %.3f s, rebuilt after %.3f s", run, r.joined, r.rebuilt)
		return r.rebuilt
	})
	p.awaitReady(ctx)
	s.compare(goal{}, fmt.Sprintf("%s, %v a round trip: time", name, sparseRoundTrip), seconds, current, earlier)
	c.report.zero(name+": sent by the restarts", c.cluster.count(ctx, f.target)-(n-timers))
}

// startWithTimers writes n records to the first used partitions, and starts a process that delivers all but one in every.
func (c countedCluster) startWithTimers(ctx context.Context, f *fixture, n, every, used int) (p *process, timers int) {
	client := must(kgo.NewClient(kgo.SeedBrokers(c.cluster.brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(timerBatchBytes), kgo.ProducerBatchCompression(kgo.NoCompression())))
	defer client.Close()
	records := recipe{target: f.target, due: func(number int) time.Time {
		if number%every == 0 {
			timers++
			return time.Now().Add(farAhead)
		}
		return time.Now()
	}}
	p = f.start(ctx, settings{budget: largeBudget})
	written := kgo.AbortingFirstErrPromise(client)
	for number := range n {
		out := records.make(number, 1)[0]
		r := &kgo.Record{Topic: f.source, Partition: int32(number / every % used), Key: out.Key, Value: out.Value}
		for _, h := range out.Headers {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
		}
		client.Produce(ctx, r, written.Promise())
	}
	check(written.Err())
	c.awaitCommitted(ctx, p, f.target, n-timers, timers)
	return p, timers
}

// mebibytesFetched returns the size of all clients' fetches during a call.
func (c countedCluster) mebibytesFetched(during func()) float64 {
	before := c.counts.Usage("").Bytes[kmsg.Fetch]
	during()
	return float64(c.counts.Usage("").Bytes[kmsg.Fetch]-before) / (1 << 20)
}
