package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/internal/wait"
)

// oldPending is how many records with a long delay pin the commits.
const oldPending = 100

var goalSkip = goal{must: 0.2, aim: 0.02}

// skipped restarts a process whose few pending records lie below a long, delivered history.
func (b *bench) skipped(ctx context.Context) error {
	return errors.Join(b.skipWith(ctx, "below", 1), b.skipWith(ctx, "spread over", oldPending))
}

// skipWith divides the pending records and the history into parts, and writes them alternately.
func (b *bench) skipWith(ctx context.Context, layout string, parts int) (err error) {
	done := b.o.far / parts * parts
	name := fmt.Sprintf("restart with %d pending %s %s done", oldPending, layout, short(done))
	b.say("%s", name)
	topics, remove, err := b.cluster.createAll(ctx, "delay", "target")
	if err != nil {
		return err
	}
	defer remove()
	p, err := b.start(ctx, topics[0])
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	old, stride := oldPending/parts, (oldPending+done)/parts
	far, number := time.Now().Add(farAhead).UnixMilli(), -1
	due := func() int64 {
		if number++; number%stride < old {
			return far
		}
		return time.Now().UnixMilli()
	}
	if _, err := b.load(ctx, topics[0], oldPending+done, recipe{target: topics[1], due: due}); err != nil {
		return err
	}
	if err := b.awaitHistory(ctx, p, topics[1], done); err != nil {
		return err
	}
	var restarts, rereads []float64
	for n := range b.o.few() {
		var reread time.Duration
		took, err := b.rebuildAfterKill(ctx, p, fmt.Sprintf("skip-%d-%d", parts, n+1))
		if err = errors.Join(err, b.reread(ctx, topics[0], oldPending+done, &reread)); err != nil {
			return err
		}
		b.say("  %d of %d: rebuilt after %v; a plain re-read %v", n+1, b.o.few(), took.Round(time.Millisecond), reread.Round(time.Millisecond))
		restarts, rereads = append(restarts, took.Seconds()), append(rereads, reread.Seconds())
	}
	over := ratio(restarts, rereads)
	b.report.judge(goalSkip, figure{
		Name: name + ": time / plain read", Value: over, Runs: restarts, Beside: rereads,
		Text: fmt.Sprintf("%.3f (%.2f s against %.2f s)", over, median(restarts), median(rereads)),
		Note: "Time from process start, after SIGKILL, until every partition is rebuilt and those records are pending again. No record is named.",
	})
	deliveries, early, err := b.cluster.deliveriesIn(ctx, topics[1], oldPending+done)
	var wrong int64
	for i, n := range deliveries {
		if isOld := i%stride < old; isOld && n != 0 || !isOld && n != 1 {
			wrong++
		}
	}
	b.report.counts(name, early, wrong)
	return err
}

// awaitHistory waits until the target has n records, and the commits say so.
func (b *bench) awaitHistory(ctx context.Context, p *process, target string, n int) error {
	ctx, cancel := context.WithTimeout(ctx, patience(n))
	defer cancel()
	for delivered := int64(0); delivered < int64(n); {
		bounds, err := b.cluster.admin.Bounds(ctx, target)
		if err != nil {
			return fmt.Errorf("wait for %d records in %s: %w", n, target, err)
		}
		delivered = 0
		for _, partition := range bounds {
			delivered += partition.End
		}
		wait.Sleep(ctx, lookEvery)
	}
	if _, err := b.pendingAll(ctx, p, oldPending); err != nil {
		return err
	}
	wait.Sleep(ctx, 3*time.Second) // Three commit intervals.
	return context.Cause(ctx)
}

// rebuildAfterKill kills a process, and returns how long its successor takes to be ready.
func (b *bench) rebuildAfterKill(ctx context.Context, p *process, name string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, patience(b.o.far))
	defer cancel()
	p.kill()
	began := time.Now()
	if err := p.start(ctx); err != nil {
		return 0, err
	}
	if err := p.ready(ctx); err != nil {
		return 0, err
	}
	profiled := b.profile(ctx, p, "cpu", name, time.Second)
	for !p.rebuilt(ctx) {
		if !wait.Sleep(ctx, lookClosely) {
			return 0, fmt.Errorf("wait for the rebuild, see %s: %w", p.file("log"), context.Cause(ctx))
		}
	}
	return time.Since(began), profiled()
}

// rebuilt reports whether all partitions are read to their ends, with the old records pending.
func (p *process) rebuilt(ctx context.Context) bool {
	body, err := p.get(ctx, "/v1/status")
	if err != nil {
		return false
	}
	defer func() { _ = body.Close() }() // It was only read.
	var st struct {
		Partitions []struct {
			Pending    int  `json:"pending"`
			Rebuilding bool `json:"rebuilding"`
		} `json:"partitions"`
	}
	done, pending := json.NewDecoder(body).Decode(&st) == nil, 0
	for _, partition := range st.Partitions {
		done, pending = done && !partition.Rebuilding, pending+partition.Pending
	}
	return done && len(st.Partitions) == partitions && pending == oldPending
}
