package main

import (
	"context"
	"slices"
	"time"

	"delay-scheduler/config"
)

// killGap is the least time between two kills. It lets the restarted process catch up and commit.
const killGap = 3 * time.Second

type recoveryRun struct {
	worst                 []float64 // the highest lateness after each kill, in seconds
	early, lost, repeated int
	unexplained           int // duplicates whose first delivery was not shortly before a kill, so no kill explains them
}

// recovery measures the lateness that crashes cause. It repeatedly kills and restarts a scheduler without a group.instance_id.
func (b *bench) recovery(ctx context.Context) {
	kills, interval := 2*b.o.shortRuns(), config.Default().Commit.Interval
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
		// Begin the kills once deliveries reach their full rate. Each kill comes at a different point between two commits.
		pause := b.o.mostDelay
		for n := range kills {
			sleep(ctx, pause)
			killed = append(killed, time.Now().UnixMilli())
			p.Kill()
			p.start()
			pause = killGap + interval*time.Duration(n)/time.Duration(kills)
		}
	})
	sleep(ctx, b.o.mostDelay)

	// Poll the target topic, not /v1/status, until all records arrive. A restarted scheduler briefly reports 0 pending records.
	r := judgeRecovery(b.cluster.read(ctx, f.target), sent, killed, interval)
	for deadline := time.Now().Add(timeoutFor(sent)); r.lost > 0 && time.Now().Before(deadline); {
		sleep(ctx, time.Second)
		r = judgeRecovery(b.cluster.read(ctx, f.target), sent, killed, interval)
	}
	worst := valueFigure("recovery: max lateness after SIGKILL and restart", seconds, slices.Max(r.worst)).
		detail("median of %d kills: %.2f s", kills, median(r.worst)).noting("In all, %d records were repeated.", r.repeated)
	worst.Runs = r.worst
	b.report.judge(goalRecovery, worst)
	b.report.zero("recovery: early", r.early)
	b.report.zero("recovery: lost", r.lost)
	b.report.zero("recovery: duplicates beyond the guarantee", r.unexplained)
}

// judgeRecovery evaluates a run in which the scheduler was killed at the given times (epoch ms). It counts early, lost and
// repeated records, and finds the highest lateness after each kill. Only a record's first delivery counts for lateness.
func judgeRecovery(delivered deliveries, sent int, killed []int64, interval time.Duration) recoveryRun {
	firsts, copies := map[int32]delivery{}, delivered.copies(sent)
	for _, d := range delivered {
		if first, ok := firsts[d.number]; !ok || d.appended < first.appended {
			firsts[d.number] = d
		}
	}
	r := recoveryRun{worst: make([]float64, len(killed)), lost: sent - len(firsts)}
	for number, d := range firsts {
		if d.appended < d.due {
			r.early++
		}
		if next, _ := slices.BinarySearch(killed, d.appended); next > 0 {
			r.worst[next-1] = max(r.worst[next-1], float64(d.appended-d.due)/1000)
		}
		if copies[number] == 1 {
			continue
		}
		r.repeated++
		// A kill should repeat only records delivered since the last commit. The margin allows for the time that a commit takes, and for
		// records that the broker appends just after the kill.
		margin := interval.Milliseconds() / 2
		if !slices.ContainsFunc(killed, func(at int64) bool { return d.appended >= at-interval.Milliseconds()-margin && d.appended <= at+margin }) {
			r.unexplained++
		}
	}
	return r
}
