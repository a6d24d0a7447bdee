package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/kafka"
)

const (
	// lowRate leaves the broker idle between most records.
	lowRate = 100
	// steadyDelays is the range of the delays. It is short, so that many pairs of runs fit in a few minutes.
	steadyDelays = 2 * time.Second
	// steadyWarmUp is the start of plain appends that does not count: connections, first appends to new logs.
	steadyWarmUp = time.Second
)

var (
	goalSteadyP50 = goal{must: 2, aim: 0.5, unit: " ms"}
	goalSteadyP99 = goal{must: 3, aim: 1.5}
)

// side is one run of a pair: through the scheduler, or plain appends.
type side struct {
	steadyRun         // of all records
	p50, p99  float64 // ms, of the records due in the window, by append time
	consumed  float64 // ms, their median by a consumer's clock; only at lowRate
	cpu       float64 // us a record, of the scheduler
}

// steady compares the lateness of forwarded records with that of plain appends at the same rate.
func (b *bench) steady(ctx context.Context) error {
	c := b.windowed(b.o.window)
	if b.o.rate != lowRate {
		if err := c.steadyPairs(ctx, lowRate, b.o.few()); err != nil {
			return err
		}
	}
	return c.steadyPairs(ctx, b.o.rate, b.o.cheap())
}

// windowed returns a bench whose steady traffic has short delays and falls due at its full rate for a window.
func (b *bench) windowed(window time.Duration) *bench {
	c := *b
	c.o.mostDelay = min(b.o.mostDelay, b.o.leastDelay+steadyDelays)
	c.o.window, c.o.length = window, c.o.mostDelay+window
	return &c
}

// dueWithin selects the epoch milliseconds of a period.
func dueWithin(from time.Time, length time.Duration) func(int64) bool {
	first, end := from.UnixMilli(), from.Add(length).UnixMilli()
	return func(due int64) bool { return due >= first && due < end }
}

func (b *bench) steadyPairs(ctx context.Context, rate, pairs int) error {
	var forwarded, plain []side
	for n := range pairs {
		b.say("steady %d of %d: %d/s for %v", n+1, pairs, rate, b.o.window)
		f, err := b.forwardSteadily(ctx, rate, fmt.Sprintf("steady-%d-%d", rate, n+1))
		if err != nil {
			return err
		}
		b.say("  forwarded: p50 %.2f, p99 %.2f, max %d ms, %.1f us of CPU each", f.p50, f.p99, f.late.Max, f.cpu)
		p, err := b.appendSteadily(ctx, rate)
		if err != nil {
			return err
		}
		b.say("  plain appends: p50 %.2f, p99 %.2f, max %d ms", p.p50, p.p99, p.late.Max)
		forwarded, plain = append(forwarded, f), append(plain, p)
	}
	b.reportSteady(rate, forwarded, plain)
	return nil
}

func (b *bench) forwardSteadily(ctx context.Context, rate int, name string) (s side, err error) {
	topics, remove, err := b.cluster.createAll(ctx, "delay", "target")
	if err != nil {
		return s, err
	}
	defer remove()
	p, err := b.start(ctx, topics[0])
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	// From then on records fall due at the full rate, while more are written.
	from := time.Now().Add(b.o.mostDelay)
	err = b.observe(ctx, &s, topics[1], rate, from, func() (int, error) {
		before, err := usageOf(p.child.Pid())
		if err != nil {
			return 0, err
		}
		sent, err := b.through(ctx, p, name, rate, recipe{target: topics[1], due: b.randomDue}.make, &s.steadyRun)
		after, usageErr := usageOf(p.child.Pid())
		s.cpu = passage{cpu: after.cpu - before.cpu}.perCPU(sent)
		return sent, errors.Join(err, usageErr)
	})
	return s, err
}

func (b *bench) appendSteadily(ctx context.Context, rate int) (s side, err error) {
	topics, remove, err := b.cluster.createAll(ctx, "plain")
	if err != nil {
		return s, err
	}
	defer remove()
	start := time.Now().Add(steadyWarmUp / 2) // The records are made meanwhile.
	instants := randomInstants(start, steadyWarmUp+b.o.window, rate)
	err = b.observe(ctx, &s, topics[0], rate, start.Add(steadyWarmUp), func() (int, error) {
		return len(instants), b.appendAt(ctx, topics[0], instants)
	})
	return s, err
}

// observe runs write, and measures the records of a topic that are due in the window that begins at from.
func (b *bench) observe(ctx context.Context, s *side, topic string, rate int, from time.Time, write func() (sent int, err error)) (err error) {
	counts := dueWithin(from, b.o.window)
	consumed := func() ([]float64, error) { return nil, nil }
	if rate == lowRate { // At a high rate a consumer's fetches would delay the appends.
		if consumed, err = b.cluster.consumeLateness(ctx, topic, counts); err != nil {
			return err
		}
	}
	sent, err := write()
	arrivals, consumeErr := consumed()
	if err := errors.Join(err, consumeErr); err != nil {
		return err
	}
	all, err := b.cluster.latenessOf(ctx, topic)
	if err != nil {
		return err
	}
	s.judge(all, sent)
	appended, err := b.cluster.appendLateness(ctx, topic, counts)
	if err == nil && len(appended) == 0 {
		err = fmt.Errorf("measure %s: no record was due within %v: raise -rate or -window", topic, b.o.window)
	}
	s.p50, s.p99, s.consumed = interpolated(appended, 50), interpolated(appended, 99), median(arrivals)
	return err
}

// appendLateness returns append time minus due time, in ms, for the records that count.
func (c *cluster) appendLateness(ctx context.Context, topic string, counts func(due int64) bool) (late []int64, err error) {
	var mu sync.Mutex
	_, err = c.scan(ctx, topic, func(_ int32, records []delay.Record) error {
		mu.Lock()
		defer mu.Unlock()
		for i := range records {
			due, err := dueOf(&records[i])
			if err != nil {
				return err
			}
			if counts(due) {
				late = append(late, records[i].Timestamp-due)
			}
		}
		return nil
	})
	return late, err
}

// consumeLateness follows a topic until stop, which returns arrival time minus due time, in ms, for the records that count.
func (c *cluster) consumeLateness(ctx context.Context, topic string, counts func(due int64) bool) (stop func() ([]float64, error), err error) {
	f, err := kafka.NewFetcher(kafka.FetchOptions{Options: c.options()}, zap.NewNop(), nil)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var g errgroup.Group
	late := make([][]float64, partitions)
	for partition := range int32(partitions) {
		g.Go(func() error {
			stream := f.Open(topic, partition, 0)
			defer stream.Close()
			for {
				select {
				case <-ctx.Done():
					return nil
				case batch := <-stream.Batches():
					now := time.Now()
					for i := range batch.Records {
						due, err := dueOf(&batch.Records[i])
						if err != nil {
							return err
						}
						if counts(due) {
							late[partition] = append(late[partition], now.Sub(time.UnixMilli(due)).Seconds()*1000)
						}
					}
				}
			}
		})
	}
	return func() ([]float64, error) {
		cancel()
		err := g.Wait()
		f.Close()
		return slices.Concat(late...), err
	}, nil
}

// interpolated is a percentile of durations that were rounded down to whole milliseconds. It takes
// the values of one millisecond as spread evenly over it, so it is in the same millisecond as the true one.
func interpolated(ms []int64, p float64) float64 {
	if len(ms) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(ms))
	rank := float64(len(sorted)) * p / 100
	v := sorted[min(int(rank), len(sorted)-1)]
	below, _ := slices.BinarySearch(sorted, v)
	upTo, _ := slices.BinarySearch(sorted, v+1)
	return float64(v) + (rank-float64(below))/float64(upTo-below)
}

func (b *bench) reportSteady(rate int, forwarded, plain []side) {
	name := "steady " + short(rate) + "/s"
	above := func(row, note string, of func(side) float64) {
		ours, theirs := per(forwarded, of), per(plain, of)
		extra := medianDifference(ours, theirs)
		b.report.judge(goalSteadyP50, figure{
			Name: name + row, Value: extra, Unit: "ms", Runs: ours, Beside: theirs, Note: note,
			Text: fmt.Sprintf("%.2f ms (%.2f ms against %.2f ms)", extra, median(ours), median(theirs)),
		})
	}
	above(": p50 lateness above plain appends", fmt.Sprintf("Records have random delays of %v to %v, and count for %v at the full rate. "+
		"Plain appends write the same records at random milliseconds, without linger and with no other load on the broker. "+
		"Append times are whole milliseconds, so percentiles are interpolated within the millisecond.", b.o.leastDelay, b.o.mostDelay, b.o.window),
		func(s side) float64 { return s.p50 })
	if rate == lowRate {
		above(": p50 lateness above plain appends, at a consumer",
			"The same runs, timed when a consumer receives each record. This clock needs no interpolation.", func(s side) float64 { return s.consumed })
	}
	if rate == b.o.rate {
		p99 := func(s side) float64 { return s.p99 }
		ours, theirs := per(forwarded, p99), per(plain, p99)
		b.report.judge(goalSteadyP99, figure{
			Name: name + ": p99 lateness / plain appends", Value: ratio(ours, theirs), Runs: ours, Beside: theirs,
			Text: fmt.Sprintf("%.2f (%.2f ms against %.2f ms)", ratio(ours, theirs), median(ours), median(theirs)),
			Note: "The same runs. Only the scheduler's side also writes and reads the source topic.",
		})
		cpu := per(forwarded, func(s side) float64 { return s.cpu })
		b.report.add(figure{
			Name: name + ": CPU per record", Value: median(cpu), Unit: "us", Text: fmt.Sprintf("%.1f us", median(cpu)), Runs: cpu,
			Note: "CPU time of the scheduler, which reads and forwards each record.",
		})
	}
	var runs []steadyRun
	for _, s := range forwarded {
		runs = append(runs, s.steadyRun)
	}
	b.reportWorst(name, runs)
}
