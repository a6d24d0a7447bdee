package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// natsBurstAim is how many times NATS's burst rate the scheduler aims at. There is no requirement.
	natsBurstAim = 20
	// The records a second that each side is assumed to accept in its first burst.
	ownLoadRate, natsLoadRate = 150_000, 35_000
)

// contender is one side of the comparison and its runs.
type contender struct {
	name     string
	open     func(ctx context.Context, name string, records int) (system, error)
	loadRate int // records a second that it is assumed to accept
	runs     []consumed
}

// lead is how long before their due time n records are sent. Later bursts go by the last one,
// so that a fast machine waits less and a slow one repeats none.
func (c *contender) lead(n int) time.Duration {
	load := time.Duration(n) * time.Second / time.Duration(c.loadRate)
	if len(c.runs) > 0 {
		load = c.runs[len(c.runs)-1].loaded * 4 / 3
	}
	return (2*time.Second + load).Round(time.Second)
}

// once puts one load through a new instance.
func (c *contender) once(ctx context.Context, name string, records int, load func(system) (consumed, error)) (consumed, error) {
	s, err := c.open(ctx, name, records)
	if err != nil {
		return consumed{}, err
	}
	r, err := load(s)
	return r, errors.Join(err, s.close())
}

// besideNATS runs the scheduler and NATS in turns. Only one of them runs at a time.
func (b *bench) besideNATS(ctx context.Context, name string, rounds int, run func(c *contender, name string) (consumed, error)) (ours, nats *contender, err error) {
	if err := b.buildNATS(ctx); err != nil {
		return nil, nil, err
	}
	ours = &contender{name: "scheduler", open: b.openKafka, loadRate: ownLoadRate}
	nats = &contender{name: "NATS", open: b.openNATS, loadRate: natsLoadRate}
	for round := 1; round <= rounds; round++ {
		for _, c := range []*contender{ours, nats} {
			b.say("%s %d of %d: %s", name, round, rounds, c.name)
			r, err := run(c, fmt.Sprintf("%s-%d", name, round))
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", c.name, err)
			}
			b.say("  late p50 %.1f, p99 %.1f, max %.1f ms; consumer %.0f ms behind; CPU: %s", r.late.P50, r.late.P99, r.late.Max, r.behind, r.cpu)
			c.runs = append(c.runs, r)
		}
	}
	return ours, nats, nil
}

// natsBurst gives both sides records with one due time.
func (b *bench) natsBurst(ctx context.Context) error {
	n := b.o.records
	ours, nats, err := b.besideNATS(ctx, "nats-burst", b.o.few(), func(c *contender, name string) (consumed, error) {
		for lead, try := c.lead(n), 1; ; lead, try = 2*lead, try+1 {
			r, err := c.once(ctx, name, n, func(s system) (consumed, error) { return b.burstThrough(ctx, s, n, lead) })
			if !errors.Is(err, errNotPending) || try == burstTries {
				return r, err
			}
			b.say("  this run does not count: %v; again, with %v to get ready", errNotPending, 2*lead)
		}
	})
	if err == nil {
		b.reportNATSBurst(ours, nats)
	}
	return err
}

// natsSteady gives both sides the same steady traffic.
func (b *bench) natsSteady(ctx context.Context) error {
	length := 2 * b.o.window
	most := b.brief(length).o.mostDelay
	offsets := steadyOffsets(b.o.rate, length, b.o.leastDelay, most)
	ours, nats, err := b.besideNATS(ctx, "nats-steady", b.o.long(), func(c *contender, name string) (consumed, error) {
		return c.once(ctx, name, len(offsets), func(s system) (consumed, error) { return b.steadyThrough(ctx, s, b.o.rate, offsets, most) })
	})
	if err != nil {
		return err
	}
	name := fmt.Sprintf("NATS, steady %s/s", short(b.o.rate))
	b.reportNATSLate(name+": p50", ours, nats, func(r consumed) float64 { return r.late.P50 },
		fmt.Sprintf("Both sides get the same due times: %d records/s for %v, with random delays of %v to %v. %s", b.o.rate, length, b.o.leastDelay, most, natsSetup(ours, nats)))
	b.reportNATSLate(name+": p99", ours, nats, func(r consumed) float64 { return r.late.P99 }, "The same runs as for the p50.")
	b.reportNATSCounts(name, ours, nats)
	return nil
}

func (b *bench) reportNATSBurst(ours, nats *contender) {
	n := b.o.records
	rate := func(r consumed) float64 { return float64(n-r.lost) / r.late.Max * 1000 }
	behind := func(r consumed) float64 { return r.behind }
	ourRates, natsRates := per(ours.runs, rate), per(nats.runs, rate)
	times := ratio(ourRates, natsRates)
	aim := goal{atLeast: true}
	b.report.add(figure{
		Name: "NATS, burst: throughput at a consumer / NATS", Value: times, Runs: ourRates, Beside: natsRates,
		Text: fmt.Sprintf("%.1f (%.0f/s against %.0f/s)", times, median(ourRates), median(natsRates)),
		Aim:  aim.text(natsBurstAim), Reached: new(aim.met(times, natsBurstAim)),
		Note: fmt.Sprintf("%d records have one due time, and are timed from then until a consumer has the last. "+
			"It had that one %.0f ms after Kafka stored it, and %.0f ms after NATS did. %s",
			n, median(per(ours.runs, behind)), median(per(nats.runs, behind)), natsSetup(ours, nats)),
	})
	b.reportNATSLate("NATS, burst: p50", ours, nats, func(r consumed) float64 { return r.late.P50 }, "The same bursts as for the throughput.")
	b.reportNATSCounts("NATS, burst", ours, nats)
}

// natsSetup states what each side stores and when, and the CPU time that it used.
func natsSetup(ours, nats *contender) string {
	a, b := ours.runs[len(ours.runs)-1], nats.runs[len(nats.runs)-1]
	return fmt.Sprintf("Kafka: %s. NATS: %s. CPU time in the last run: %s; with NATS, %s.", a.durability, b.durability, a.cpu, b.cpu)
}

func (b *bench) reportNATSLate(name string, ours, nats *contender, late func(consumed) float64, note string) {
	own, theirs := per(ours.runs, late), per(nats.runs, late)
	b.report.add(figure{
		Name: name + " lateness at a consumer", Value: median(own), Unit: "ms", Runs: own, Beside: theirs,
		Text: fmt.Sprintf("%.1f ms (NATS: %.1f ms)", median(own), median(theirs)), Note: note,
	})
}

// reportNATSCounts enforces the scheduler's counts and only shows those of NATS.
func (b *bench) reportNATSCounts(name string, ours, nats *contender) {
	own, theirs := ours.faults(), nats.faults()
	total := own.early + own.lost + own.duplicated
	b.report.add(figure{
		Name: name + ": early, lost, duplicated", Value: float64(total), Must: "0", Held: new(total == 0), Always: true,
		Text: fmt.Sprintf("%d, %d, %d (NATS: %d, %d, %d)", own.early, own.lost, own.duplicated, theirs.early, theirs.lost, theirs.duplicated),
		Note: "Each record is checked by its number at the consumer, over all runs. The requirement is the scheduler's only.",
	})
}

// faults sums the counts of all runs.
func (c *contender) faults() (all consumed) {
	for _, r := range c.runs {
		all.early += r.early
		all.lost += r.lost
		all.duplicated += r.duplicated
	}
	return all
}
