package measure

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/dev/load"
)

// wakeEach is the number of warm-up records per partition. Records are partitioned by key hash, so several are needed
// to make it likely that every partition gets one.
const wakeEach = 8

// wake writes warm-up records that are due at once, and waits for their delivery. This ensures that a scheduler
// has discovered the new topics before the measurement begins.
func (r *run) wake(ctx context.Context, s *load.Sender) error {
	now := time.Now().UnixMilli()
	var records []delay.Outgoing
	for n := range max(wakeEach*int(r.Partitions), len(r.Topics.Targets)) {
		m := marker{number: warmUp + uint64(n), due: now, sent: now}
		records = append(records, makeRecord(m, []byte(r.target(n)), r.ValueBytes))
	}
	if err := s.Send(ctx, r.Topics.Source, records); err != nil {
		return fmt.Errorf("write to %s: %w", r.Topics.Source, err)
	}
	r.warmUps = len(records)
	began := time.Now()
	for {
		n, err := r.out(ctx)
		if err != nil || n >= r.warmUps {
			return err
		}
		left := r.Appear - time.Since(began)
		if left < 0 {
			return fmt.Errorf("%w within %v (%d of %d delivered)", ErrNobody, r.Appear, n, r.warmUps)
		}
		r.report("waiting for the scheduler", n, r.warmUps, left)
		if !wait.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}
}

func (r *run) target(n int) string { return r.Topics.Targets[n%len(r.Topics.Targets)] }

// write writes all records at the configured rate, and waits until they are acknowledged.
func (r *run) write(ctx context.Context, s *load.Sender) error {
	r.began = time.Now()
	p := &generator{run: r, random: rand.New(rand.NewPCG(uint64(r.began.UnixNano()), 0)), sender: s}
	for _, t := range r.Topics.Targets {
		p.targets = append(p.targets, []byte(t))
	}
	_, err := r.plan().Run(ctx, r.began, func(now time.Time, _, n int) error {
		if err := p.writeBatch(ctx, now, n); err != nil {
			return err
		}
		p.progress(now)
		return nil
	})
	if err != nil {
		return fmt.Errorf("write record %d to %s: %w", p.sent, r.Topics.Source, err)
	}
	if err := s.Close(ctx); err != nil {
		return fmt.Errorf("write to %s: %w", r.Topics.Source, err)
	}
	r.result.Records = p.sent
	r.result.Accepted = speedOf(p.sent, time.Since(r.began))
	return nil
}

func (o *Options) plan() load.Plan {
	return load.Plan{Count: cmp.Or(o.Count, math.MaxInt), Duration: o.Duration, Rate: o.Rate}
}

type generator struct {
	*run
	random   *rand.Rand
	sender   *load.Sender
	targets  [][]byte
	sent     int
	reported time.Time
}

// writeBatch writes n records, whose delays all start at the given time.
func (p *generator) writeBatch(ctx context.Context, now time.Time, n int) error {
	for n > 0 {
		records := make([]delay.Outgoing, min(n, load.BatchRecords))
		for i := range records {
			due := p.Delays.Due(p.began, now, p.random)
			p.lastDue = latest(p.lastDue, due)
			if p.firstDue.IsZero() || due.Before(p.firstDue) {
				p.firstDue = due
			}
			m := marker{number: uint64(p.sent), due: due.UnixMilli(), sent: now.UnixMilli()}
			records[i] = makeRecord(m, p.targets[p.sent%len(p.targets)], p.ValueBytes)
			p.sent++
		}
		n -= len(records)
		if err := p.sender.Send(ctx, p.Topics.Source, records); err != nil {
			return err
		}
	}
	return nil
}

func (p *generator) progress(now time.Time) {
	if now.Sub(p.reported) < pollInterval {
		return
	}
	p.reported = now
	since := now.Sub(p.began)
	left := time.Duration(-1)
	total := p.Planned()
	switch {
	case p.Rate > 0:
		left = max(time.Duration(float64(total)/p.Rate*float64(time.Second))-since, 0)
	case p.Duration > 0:
		left = max(p.Duration-since, 0)
	case p.sent > 0:
		left = time.Duration(float64(since) * float64(total-p.sent) / float64(p.sent))
	}
	p.report("writing", p.sent, total, left)
}
