package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/service/dev/load"
)

const (
	// killGap is the least time between two kills. It lets the restarted process catch up and commit.
	killGap = 3 * time.Second
	// onTime is the highest lateness, in ms, of a record that is on time.
	onTime = 100
	// A busy target gets 50 MB/s from another producer, whose values begin with otherPrefix.
	otherRate, otherBytes = 50_000, 1000
	otherPrefix           = "other"
)

var goalOnTimeAgain = goal{must: 0.5, unit: " s"}

type recoveryRun struct {
	worst                 []float64 // the highest lateness after each kill, in seconds
	onTimeAfter           []float64 // the seconds from each kill to the first record that was on time; +Inf: none was
	early, lost, repeated int
}

func (r recoveryRun) found() faults { return faults{early: r.early, missing: r.lost + r.repeated} }

// recovery measures the lateness that crashes cause. It repeatedly kills and restarts a scheduler without a group.instance_id.
func (b *bench) recovery(ctx context.Context) {
	kills := 2 * b.o.shortRuns()
	r := b.recoveryOnce(ctx, kills, false)
	worst := valueFigure("recovery: max lateness after SIGKILL and restart", seconds, slices.Max(r.worst)).
		detail("median of %d kills: %.2f s", kills, median(r.worst))
	worst.Runs = r.worst
	b.report.judge(goalRecovery, worst)
	reportFaults(b.report, "recovery", r)
}

func (b *bench) recoveryOnce(ctx context.Context, kills int, busy bool) recoveryRun {
	interval := config.Default().Commit.Interval
	b = b.brief(0)
	b.o.length = b.o.mostDelay + time.Duration(kills)*(killGap+interval/2)
	b.say("recovery: %d kills at %d/s in %v", kills, b.o.rate, b.o.length)
	f := b.fixture(ctx)
	defer f.close()
	p := f.start(ctx, settings{defaultGroup: true})
	var sent int
	var killed []int64
	together(ctx, func(ctx context.Context) {
		sent = b.pace(ctx, f.source, b.o.rate, recipe{target: f.target, due: b.randomDue}.make)
	}, func(ctx context.Context) {
		f.whileBusy(ctx, busy, func(ctx context.Context) {
			// Begin the kills once deliveries reach their full rate. Each kill comes at a different point between two commits.
			pause := b.o.mostDelay
			for n := range kills {
				sleep(ctx, pause)
				killed = append(killed, time.Now().UnixMilli())
				p.Kill()
				p.start()
				pause = killGap + interval*time.Duration(n)/time.Duration(kills)
			}
			sleep(ctx, killGap)
		})
	})
	sleep(ctx, b.o.mostDelay)

	// Poll the target topic, not /v1/status, until all records arrive. A restarted scheduler briefly reports 0 pending records.
	r := judgeRecovery(b.cluster.read(ctx, f.target), sent, killed)
	for deadline := time.Now().Add(timeoutFor(sent)); r.lost > 0 && time.Now().Before(deadline); {
		sleep(ctx, time.Second)
		r = judgeRecovery(b.cluster.read(ctx, f.target), sent, killed)
	}
	b.say("  on time again after %.2f s; %d repeated", r.onTimeAfter, r.repeated)
	return r
}

// whileBusy calls work. If busy is set, another producer writes to the target meanwhile.
func (f *fixture) whileBusy(ctx context.Context, busy bool, work func(context.Context)) {
	other := delay.Outgoing{Value: load.Noise([]byte(otherPrefix), 1, otherBytes-len(otherPrefix))}
	generate := func(_, n int) []delay.Outgoing { return slices.Repeat([]delay.Outgoing{other}, n) }
	during(ctx, func(writing context.Context) {
		if !busy {
			return
		}
		began, written := time.Now(), int64(0)
		for writing.Err() == nil {
			written += f.b.cluster.send(ctx, f.target, load.Plan{Count: otherRate, Rate: otherRate}, generate)
		}
		f.b.say("  the other producer wrote %.0f MB/s", float64(written)/1e6/time.Since(began).Seconds())
	}, work)
}

func isOthers(r *delay.Record) bool { return bytes.HasPrefix(r.Value, []byte(otherPrefix)) }

// judgeRecovery evaluates a run in which the scheduler was killed at the given times (epoch ms). It counts early, lost and
// repeated records, and finds the highest lateness after each kill. Only a record's first delivery counts for lateness.
func judgeRecovery(delivered deliveries, sent int, killed []int64) recoveryRun {
	firsts := map[int32]delivery{}
	for _, d := range delivered {
		if first, ok := firsts[d.number]; !ok || d.appended < first.appended {
			firsts[d.number] = d
		}
	}
	r := recoveryRun{
		worst: make([]float64, len(killed)), onTimeAfter: slices.Repeat([]float64{math.Inf(1)}, len(killed)),
		lost: sent - len(firsts), repeated: delivered.duplicates(sent),
	}
	for _, d := range firsts {
		if d.appended < d.due {
			r.early++
		}
		next, _ := slices.BinarySearch(killed, d.appended)
		if next == 0 {
			continue
		}
		kill := next - 1
		r.worst[kill] = max(r.worst[kill], float64(d.appended-d.due)/1000)
		// The dying process may have sent a record that was due just after the time of its kill.
		if d.appended-d.due <= onTime && d.due > killed[kill]+onTime/2 {
			r.onTimeAfter[kill] = min(r.onTimeAfter[kill], float64(d.appended-killed[kill])/1000)
		}
	}
	return r
}

// baselineRecovery compares how soon after a kill and a restart the two builds send a record on time.
func (b *bench) baselineRecovery(ctx context.Context) {
	b.compareKills(ctx, "baseline recovery", func(b *bench, busy bool) recoveryRun {
		return b.recoveryOnce(ctx, b.o.pairedRuns(), busy)
	})
}

// baselineFailover is like baselineRecovery, for the records of a killed member under group.fast_failover.
func (b *bench) baselineFailover(ctx context.Context) {
	b.compareKills(ctx, "baseline failover", func(b *bench, busy bool) recoveryRun {
		return b.brief(time.Second).failoverOnce(ctx, failoverKind{fast: true, busy: busy}).recoveryRun
	})
}

// compareKills measures two pairs with a quiet target, and two with a busy one. The earlier build may repeat records.
func (b *bench) compareKills(ctx context.Context, name string, measure func(b *bench, busy bool) recoveryRun) {
	few := *b
	few.o.runs = cmp.Or(b.o.runs, min(b.o.shortRuns(), 2))
	s := few.builds(ctx)
	for _, busy := range []bool{false, true} {
		if busy {
			name += ", busy target"
		}
		earlier, current := inPairs(s, func(b *bench, run string) recoveryRun {
			b.say("%s: %s", name, run)
			return measure(b, busy)
		})
		all := func(runs []recoveryRun) []float64 {
			times := slices.Concat(per(runs, func(r recoveryRun) []float64 { return r.onTimeAfter })...)
			if slices.Contains(times, math.Inf(1)) {
				check(fmt.Errorf("%s: after a kill, no record was within %d ms of its time: use an idle machine", name, onTime))
			}
			return times
		}
		b.report.judge(goalOnTimeAgain, s.namingEarlier(differenceFigure(name+": first on-time record - earlier build", seconds, all(current), all(earlier))))
		reportFaults(b.report, name, current...)
	}
}

// killedBurst measures the peak memory of the process that takes over halfway through a burst, with the file of "scheduler config init".
func (b *bench) killedBurst(ctx context.Context) {
	b = b.withHalfLead()
	n := b.o.records
	runs := repeat(b.o.pairedRuns(), func(int) burstRun {
		return withEnoughLead(b, b.o.lead, func(lead time.Duration) (r burstRun) {
			f := b.fixture(ctx)
			defer f.close()
			p := f.start(ctx, b.initSettings())
			due := time.Now().Add(lead)
			b.fill(ctx, f.source, n, recipe{target: f.target, due: at(due)}.make)
			p.awaitPendingBefore(ctx, n, due)
			sleep(ctx, time.Until(due))
			b.awaitAppended(ctx, f.target, n/2)
			p.Kill()
			b.say("  killed after %d records", b.cluster.count(ctx, f.target))
			p.start()
			s := p.await(ctx, timeoutFor(n), slowPoll, "the rest of the burst", func(s status) bool { return s.rebuilt(0) && s.exact() })
			r.memory = float64(p.usage().peak) / float64(s.Budget.Process)
			p.stop()
			r.faults = b.cluster.read(ctx, f.target).faults(n)
			return r
		})
	})
	b.report.judge(goalOverBudget, quotientFigure("killed burst"+memoryRatio, slices.Max(per(runs, func(r burstRun) float64 { return r.memory }))))
	reportFaults(b.report, "killed burst", runs...)
}
