package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"delay-scheduler/internal/base/wait"
)

// tally counts the injected faults of each kind that began while records were still pending.
type tally struct {
	Kills       int `json:"kills"`
	Stops       int `json:"stops"`
	Rolls       int `json:"rolls"`
	Freezes     int `json:"freezes"`
	Rebalances  int `json:"rebalances"` // new group generations; counted only with -cluster
	BrokerKills int `json:"broker_kills"`
	BrokerStops int `json:"broker_stops"`
	Cuts        int `json:"cuts"`
}

// journal records the faults injected into the processes and brokers.
type journal struct {
	mu    sync.Mutex // protects the rest
	until time.Time  // when the last record is due
	tally
	lines   []string
	outages []outage
}

// extend makes faults count until the given time, at which the last record is now due.
func (j *journal) extend(until time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.until = until
}

// outage is the time range of an injected fault that can cause duplicates. A graceful stop is not an outage.
type outage struct{ from, to time.Time }

// outage records a fault that began at from and ends now.
func (j *journal) outage(from time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.outages = append(j.outages, outage{from, time.Now()})
}

// note logs an event of the run, such as an injected fault. It also increments the counter n, unless n is nil or all records are
// already due.
func (j *journal) note(n *int, format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := time.Now()
	if n != nil && now.Before(j.until) {
		*n++
	}
	j.lines = append(j.lines, clock(now.UnixMilli())+" "+fmt.Sprintf(format, args...))
}

// disturb injects faults into the scheduler processes, the brokers and their connections concurrently, so faults overlap.
func (r *run) disturb(ctx context.Context) error {
	if r.o.attach != "" {
		return r.follow(os.Stdin, os.Stdout)
	}
	return concurrently(ctx, r.injectFaults, r.lagTargets, r.changeRecords)
}

// injectFaults injects the faults that the tally counts.
func (r *run) injectFaults(ctx context.Context) error {
	defer r.injected.Store(true)
	return concurrently(ctx, r.signalProcesses, r.restartBrokers, r.cutConnections)
}

func concurrently(ctx context.Context, tasks ...func(context.Context) error) error {
	var wg sync.WaitGroup
	errs := make([]error, len(tasks))
	for i, task := range tasks {
		wg.Go(func() { errs[i] = task(ctx) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (r *run) moments(rnd *rand.Rand, n int) []time.Time {
	began, span := time.Now(), r.o.span()
	within := span * 9 / 10
	if r.o.cluster {
		within = span * 3 / 4 // End earlier: faults delay each other, and the last must come while records are pending.
	}
	var moments []time.Time
	for range n {
		moments = append(moments, began.Add(time.Duration(rnd.Int64N(int64(within)))+span/20))
	}
	slices.SortFunc(moments, time.Time.Compare)
	return moments
}

// awaitTurn waits until the time planned for the next fault. With the flag -retention, it then lets the schedulers copy their
// oldest pending records, because back-to-back faults could prevent that until Kafka deletes the records. That wait has a
// timeout, so a scheduler that copies too slowly still fails the run.
func (r *run) awaitTurn(ctx context.Context, at time.Time) bool {
	wait.Sleep(ctx, time.Until(at))
	if r.o.retention > 0 && !r.o.trim {
		began := time.Now()
		await(ctx, r.o.retention, func() bool { return r.log.oldest(r.group.offsets()) < r.o.retention*6/10 })
		if waited := time.Since(began); waited > time.Second {
			r.faults.note(nil, "a fault has waited %v for carrying", waited.Round(time.Millisecond))
		}
	}
	return ctx.Err() == nil
}

// signalProcesses kills, stops, freezes and reconfigures processes at random moments.
func (r *run) signalProcesses(ctx context.Context) error {
	moments := r.moments(r.rnd, r.o.kills+r.o.terms+r.o.freezes+r.o.rolls)
	order := r.rnd.Perm(len(moments))
	for i, at := range moments {
		kill, stop := order[i] < r.o.kills, order[i] < r.o.kills+r.o.terms
		p := r.procs[r.rnd.IntN(len(r.procs))]
		if r.o.mixed && stop && !kill && p.configured() {
			p = r.procs[p.index-1] // Stop a member without a configured instance id instead, because only such a member leaves the group.
		}
		// Wait until the process has joined the group. Before that, SIGTERM could arrive without a signal handler, and SIGSTOP would
		// not affect the group. With -cluster, also wait before SIGKILL, or the frequent faults could keep the process from ever
		// working.
		if r.o.cluster || !kill {
			if err := p.ready(ctx); err != nil {
				return err
			}
		}
		if !r.awaitTurn(ctx, at) {
			return ctx.Err()
		}
		var err error
		switch {
		case kill:
			err = r.kill(p)
		case stop:
			err = r.stop(ctx, p)
		case order[i] < r.o.kills+r.o.terms+r.o.freezes:
			r.freeze(ctx, p)
		default:
			err = r.roll(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) kill(p *process) error {
	p.usage.sample(p) // This can take seconds, so it comes before the time of the kill is noted.
	r.kills = append(r.kills, time.Now())
	defer r.faults.outage(time.Now())
	r.faults.note(&r.faults.Kills, "SIGKILL process %d", p.index)
	r.end(p, syscall.SIGKILL)
	r.kills = append(r.kills, time.Now()) // The process could send until now.
	time.Sleep(r.o.pause)
	return p.start(r.bootstrap())
}

func (r *run) stop(ctx context.Context, p *process) error {
	p.usage.sample(p)
	r.faults.note(&r.faults.Stops, "SIGTERM process %d", p.index)
	stopped := time.Now()
	r.end(p, syscall.SIGTERM)
	time.Sleep(r.o.pause)
	if r.o.cluster && r.o.processes > 1 && !p.configured() {
		// Let the other members take over the stopped process's partitions. A quick restart would move none.
		await(ctx, 2*r.o.sessionTimeout, func() bool { return r.group.rebalances(stopped, time.Now()) > 0 })
	}
	return p.start(r.bootstrap())
}

func (r *run) end(p *process, sig syscall.Signal) {
	if !p.end(sig) {
		r.exits++
		r.faults.note(nil, "process %d did not end well: %v", p.index, p.child.Wait())
	}
}

// freeze suspends a process for longer than its session timeout. The process wakes believing that it still
// owns its partitions.
func (r *run) freeze(ctx context.Context, p *process) {
	length := r.o.sessionTimeout + time.Second + upTo(r.rnd, 2*time.Second)
	r.faults.note(&r.faults.Freezes, "SIGSTOP process %d for %v", p.index, length)
	defer r.faults.outage(time.Now())
	p.child.Signal(syscall.SIGSTOP)
	wait.Sleep(ctx, length)
	p.child.Signal(syscall.SIGCONT)
}
