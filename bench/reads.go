package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/prometheus/procfs"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/dev/load"
)

const (
	// javaBatchBytes is the default batch.size of Kafka's Java producer.
	javaBatchBytes = 16 << 10
	// readsLoadRate is a low estimate of how many records of 1 kB are written and indexed in a second.
	readsLoadRate  = 20_000
	refetchedBytes = "delay_scheduler_recall_read_bytes_total"
)

// reads delivers one workload whose payloads exceed the memory budget, and counts the bytes that are fetched again. The count
// begins at the start of the process, so it includes filling the cache. An overdue backlog is timed from that start, and a
// paused one from its first append. A plain copy follows on the same link.
func (b *bench) reads(ctx context.Context, w readsRow) {
	w = w.scaled(b.o.readsScale, b.o.readsTime)
	b.say("%s", w.title())
	if w.simulated {
		b.simulateReads(ctx, w)
		return
	}
	outer := &fixture{b: b}
	defer outer.close()
	brokers := b.cluster.brokers
	if w.roundTrip > 0 {
		b, brokers = outer.distantCluster(w.roundTrip)
	}
	if w.limitsLateness() {
		b.warmUpRefetches(ctx, w, brokers)
	}
	f := b.fixture(ctx)
	defer f.close()
	p := f.startForReads(ctx, w, brokers)
	if w.overdue {
		p.stop() // It has committed offsets; without any, overdue records would wait for an operator.
	}
	size, first := f.loadForReads(ctx, w, p)
	var began time.Time
	if w.overdue {
		syncDisks()
		began = time.Now()
		p = f.startForReads(ctx, w, brokers)
	}

	before := p.usage()
	readBefore := p.bytesRead()
	if w.paused {
		p.setTarget(ctx, "resume", f.target)
	}
	sleep(ctx, time.Until(first))
	profiled := b.profileCPU(ctx, p, w.name(), w.span/4)
	during(ctx, func(ctx context.Context) {
		if w.exceedsQuota() {
			b.report.judge(goalReadsExplained, countFigure(w.title()+": status names the cause and the cure", p.countExplanations(ctx)))
		}
	}, func(ctx context.Context) { b.awaitAppended(ctx, f.target, w.records) })
	profiled()

	read := p.bytesRead() - readBefore
	metrics := must(p.Metrics(ctx))
	fetched := metrics[refetchedBytes]
	after := p.usage()
	documented := must(p.status(ctx)).Budget.Process
	p.stop()
	b.say("  %.0f fetch requests in all; after indexing, %.0f MB from sockets and files, and %v of CPU time",
		metrics["delay_scheduler_fetch_requests_total"], read/1e6, after.cpu-before.cpu)
	b.reportFetched(w, fetched, float64(size))
	delivered := b.cluster.read(ctx, f.target)
	reportFaults(b.report, w.title(), delivered.faults(w.records))
	if w.backlog() {
		firstAppend, lastAppend := delivered.appendSpan()
		b.reportBacklogTime(w, lastAppend.Sub(cmp.Or(began, firstAppend)), f.copyTime(ctx, w.records, brokers))
	} else {
		b.reportReadsTiming(w, delivered)
	}
	b.report.judge(goalOverBudget, quotientFigure(w.title()+": peak RSS / documented total", float64(after.peak)/float64(documented)).
		detail("%d MiB of %d MiB", after.peak>>20, documented>>20))
}

// copyTime returns how long a plain copy of the source's n records takes through the given addresses.
func (f *fixture) copyTime(ctx context.Context, n int, brokers []string) time.Duration {
	own := *f.b
	own.o.records = n
	own.cluster = must(openCluster(brokers))
	f.onClose(func() { _ = own.cluster.close() })
	syncDisks()
	return own.copy(ctx, f.source, f.topic(ctx, "copy"), openOwn).took
}

// distantCluster starts a broker that the returned bench reaches directly. At the returned addresses, its answers are delayed.
func (f *fixture) distantCluster(roundTrip time.Duration) (_ *bench, delayed []string) {
	brokers := max(f.b.o.input.brokers, 1)
	server := must(testkafka.Launch(testkafka.WithOptimizer(), testkafka.WithHeap(heap), testkafka.WithProxy(), testkafka.WithBrokers(brokers)))
	f.onClose(func() { _ = server.Close() })
	for node := range brokers {
		server.Proxy(node).Delay(roundTrip)
	}
	own := *f.b
	own.cluster = must(openCluster(server.InternalAddrs()))
	f.onClose(func() { _ = own.cluster.close() })
	return &own, server.Addrs()
}

func (f *fixture) startForReads(ctx context.Context, w readsRow, brokers []string) *process {
	s := settings{budget: fmt.Sprintf("%dKiB", w.budget>>10), clientID: f.source, partitions: w.partitions}
	s.inFlight = min(w.budget/4, load.InFlight) // as in the sidecar example, or the default
	s.logOrder = w.overdue && !w.dueOrder
	if w.cache {
		s.cacheDir = must(os.MkdirTemp(f.b.dir, "cache-"))
		s.cacheSize = w.cacheSize()
	}
	if w.rate > 0 {
		s.limits = fmt.Sprintf("[{topics: [%q], rate: %d}]", f.target, w.rate)
	}
	p := f.process(s)
	p.brokers = brokers
	if w.quota > 0 {
		f.setQuota(ctx, s.clientID+"-fetch", "consumer_byte_rate", w.quota)
	}
	if w.paused {
		p.setTargets(ctx, "pause", f.targets())
	}
	p.start()
	p.awaitReady(ctx)
	return p
}

// setQuota gives a client id a quota until the fixture is closed.
func (f *fixture) setQuota(ctx context.Context, clientID, quota string, rate float64) {
	client := must(kgo.NewClient(kgo.SeedBrokers(f.b.cluster.brokers...)))
	f.onClose(client.Close)
	alter := func(remove bool) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), adminWait)
		defer cancel()
		check(must(kadm.NewClient(client).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &clientID}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: quota, Value: rate, Remove: remove}},
		}}))[0].Err)
	}
	alter(false)
	f.onClose(func() { alter(true) })
}

// loadForReads writes the records and waits until a running scheduler has read them. It returns their size and the first due time.
func (f *fixture) loadForReads(ctx context.Context, w readsRow, p *process) (size int64, first time.Time) {
	began := time.Now()
	first = began.Add(cmp.Or(f.b.o.readsLead, w.lead()))
	if w.backlog() {
		first = began.Add(-w.span)
	}
	records := recipe{target: f.target, moreTargets: f.moreTargets, due: dueWithin(first, w.span), size: func(int) int { return cmp.Or(w.size, smallValue) }}
	records.named = w.named
	records.compressible = w.compressed
	if w.ordered {
		records.due = func(number int) time.Time {
			return first.Add(w.span / time.Duration(w.records) * time.Duration(number))
		}
	}
	producer := produce.Options{Options: f.b.cluster.options(), Linger: linger, MaxBatchBytes: javaBatchBytes}
	if w.compressed {
		producer.Compression = "zstd"
	}
	sender := must(load.NewSender(producer))
	defer func() { _ = sender.Close(ctx) }() // The sender is already closed unless writing failed.
	must(load.Plan{Count: w.records}.Run(ctx, began, func(_ time.Time, from, n int) error {
		batch := records.make(from, n)
		size += load.Payload(batch)
		return sender.Send(ctx, f.source, batch)
	}))
	check(sender.Close(ctx))
	if w.overdue {
		return size, first
	}
	if w.paused {
		allWait := func(s status) bool { return sum(per(f.targets(), s.limited)) == w.records }
		p.await(ctx, timeoutFor(w.records), slowPoll, "the backlog to be paused", allWait)
	} else if err := try(func() { p.awaitPendingBefore(ctx, w.records, first) }); err != nil {
		check(fmt.Errorf("%w: give it more time with -reads-lead", err))
	}
	f.b.say("  written and indexed in %v", time.Since(began).Round(100*time.Millisecond))
	return size, first
}

// bytesRead returns the kernel's count of what the process has read from sockets and files.
func (p *process) bytesRead() float64 {
	return float64(must(must(procfs.NewProc(p.Pid())).IO()).RChar)
}

// countExplanations repeats `scheduler status`. It returns 1 once that names the quota, the refetches and the cache, or 0 if ctx ends.
func (p *process) countExplanations(ctx context.Context) int {
	for wait.Sleep(ctx, 3*time.Second) {
		out, _ := exec.CommandContext(ctx, p.Binary, "status", "-c", p.ConfigFile()).Output() // It fails while records are late.
		says := func(text string) bool { return bytes.Contains(out, []byte(text)) }
		namesCause := says("consumer_byte_rate") && says("scattered")
		if namesCause && says("memory.cache_dir") {
			return 1
		}
	}
	return 0
}

func (b *bench) reportFetched(w readsRow, fetched, delivered float64) {
	f := quotientFigure(w.title()+": bytes refetched / delivered", fetched/delivered).detail("%.2f GB", fetched/1e9)
	if w.exceedsQuota() || w.most == 0 {
		b.report.add(f)
		return
	}
	b.report.judge(w.goal(), f)
}

func (b *bench) reportBacklogTime(w readsRow, took, copied time.Duration) {
	f := quotientFigure(w.title()+": time to deliver / plain copy", took.Seconds()/copied.Seconds()).
		detail("%.1f s against %.1f s", took.Seconds(), copied.Seconds())
	if w.needsLink() && w.copies > 0 {
		b.report.judge(goal{must: w.copies}, f)
		return
	}
	b.report.add(f)
}

func (b *bench) reportReadsTiming(w readsRow, delivered deliveries) {
	late := spreadOf(delivered.lateness())
	f := valueFigure(w.title()+": p99 lateness", wholeMillis, late.P99).detail("p50: %.0f ms, max: %.0f ms", late.P50, late.Max)
	switch {
	case w.limitsLateness():
		required := goalScattered
		required.must = w.p99
		b.report.judge(required, f)
	case w.exceedsQuota():
		b.report.add(f)
	default:
		b.report.judge(goalScattered, f)
	}
}
