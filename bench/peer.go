package main

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/dev/load"
)

const (
	// silence is how long the benchmark waits for another delivery once all records are due. Records still missing then count as lost.
	silence = 30 * time.Second
	// duplicateWait is how long a consumer keeps reading after it has as many records as were sent.
	duplicateWait = time.Second
)

// system is the scheduler or a competing product under test. It starts empty, and includes a producer and a
// consumer of the delivered records.
type system interface {
	// send queues n records, numbered from first.
	send(ctx context.Context, t timetable, first, n int)
	// flush waits until all queued records are acknowledged.
	flush(ctx context.Context)
	// awaitPending waits until n acknowledged records are scheduled. It fails if their due time arrives first.
	awaitPending(ctx context.Context, n int, due time.Time)
	received(ctx context.Context) int
	receipts(ctx context.Context) []receipt
	// durability describes the replication and fsync settings, which decide what a crash loses.
	durability(ctx context.Context) string
	// watchCPU starts to measure CPU time. The returned function describes each process's use since then.
	watchCPU(ctx context.Context, length time.Duration) func() string
}

// receipt is one record as a consumer received it. The fields are exported for net/rpc.
type receipt struct {
	Number           int
	Stored, Received int64 // when the server stored and the consumer received it, in epoch µs
}

// timetable lists when each record of a run is due, relative to a start time. The scheduler and NATS are tested with the same
// list.
type timetable struct {
	start   time.Time       // truncated to a millisecond
	offsets []time.Duration // each record's due time relative to start, in whole milliseconds
}

func (t timetable) due(number int) time.Time { return t.start.Add(t.offsets[number]) }

func (t timetable) records(target string, first, n int) []delay.Outgoing {
	return recipe{target: target, due: t.due}.make(first, n)
}

// steadyOffsets returns the due times, as durations from the start, of records sent at a steady rate with random delays.
func steadyOffsets(rate int, length, least, most time.Duration) []time.Duration {
	offsets := make([]time.Duration, int(length.Seconds()*float64(rate)))
	for i := range offsets {
		sent := time.Duration(i) * time.Second / time.Duration(rate)
		offsets[i] = (sent + least + rand.N(most-least+1)).Truncate(time.Millisecond)
	}
	return offsets
}

// consumed is the result of one run, as the consumer of the delivered records saw it.
type consumed struct {
	late                    spread  // ms from the due time to the first receipt
	behind                  float64 // ms from the last append to the last receipt
	early, lost, duplicated int
	loaded                  time.Duration // time until all records of a burst were pending
	durability, cpu         string
}

// judge computes lateness, and counts early, lost and duplicated records, from what the consumer received.
func (t timetable) judge(receipts []receipt) (c consumed, err error) {
	seen := make([]bool, len(t.offsets))
	late := make([]float64, 0, len(seen))
	var stored, received int64
	for _, r := range receipts {
		if r.Number < 0 || r.Number >= len(seen) {
			return c, fmt.Errorf("received record %d, but only %d were sent", r.Number, len(seen))
		}
		us := r.Received - t.due(r.Number).UnixMicro()
		if us < 0 {
			c.early++
		}
		if seen[r.Number] {
			c.duplicated++
			continue
		}
		seen[r.Number] = true
		late = append(late, float64(us)/1000)
		stored, received = max(stored, r.Stored), max(received, r.Received)
	}
	if len(late) == 0 {
		return c, fmt.Errorf("received none of %d records", len(seen))
	}
	c.late, c.behind, c.lost = spreadOf(late), float64(received-stored)/1000, len(seen)-len(late)
	return c, nil
}

// sendAll sends the records planned in t to the system s, at rate records per second (0: unlimited). It waits until they are
// acknowledged.
func sendAll(ctx context.Context, s system, t timetable, start time.Time, rate int) {
	must(load.Plan{Count: len(t.offsets), Rate: float64(rate)}.Run(ctx, start, func(_ time.Time, first, n int) error {
		s.send(ctx, t, first, n)
		return nil
	}))
	s.flush(ctx)
}

// burstThrough sends n records to the system s, all due after the duration lead, and measures their delivery.
func (b *bench) burstThrough(ctx context.Context, s system, n int, lead time.Duration) consumed {
	began := time.Now()
	t := timetable{start: began.Add(lead).Truncate(time.Millisecond), offsets: make([]time.Duration, n)}
	ready, cancel := context.WithDeadlineCause(ctx, t.start.Add(-2*slowPoll), errNotPending)
	defer cancel()
	sendAll(ready, s, t, began, 0)
	s.awaitPending(ready, n, t.start)
	loaded := time.Since(began)
	b.say("  all pending after %v of %v", loaded.Round(10*time.Millisecond), lead)
	sleep(ctx, time.Until(t.start)-slowPoll)
	c := consume(ctx, s, t, t.start, s.watchCPU(ctx, time.Duration(n)*time.Second/250_000))
	c.loaded = loaded
	return c
}

// steadyThrough measures a system's lateness under steady traffic. offsets holds the due times, relative to the start.
func (b *bench) steadyThrough(ctx context.Context, s system, offsets []time.Duration) consumed {
	cpu := s.watchCPU(ctx, b.o.length)
	t := timetable{start: time.Now().Truncate(time.Millisecond), offsets: offsets}
	sending, cancel := context.WithTimeout(ctx, b.o.length+timeoutFor(len(offsets)))
	defer cancel()
	sendAll(sending, s, t, t.start, b.o.rate)
	// If sending fell behind, lateness would show how fast the system accepts records, not how well it schedules them.
	if behind := time.Since(t.start) - b.o.length; behind > max(b.o.leastDelay, time.Second) {
		check(fmt.Errorf("send %d records/s: the last was acknowledged %v behind time: lower -rate", b.o.rate, behind.Round(time.Millisecond)))
	}
	return consume(ctx, s, t, t.start.Add(b.o.length+b.o.mostDelay), cpu)
}

// consume waits for all records planned in t, and returns their lateness and how many were early, lost or duplicated.
func consume(ctx context.Context, s system, t timetable, allDue time.Time, cpu func() string) consumed {
	awaitCount(ctx, s.received, len(t.offsets), allDue)
	used := cpu()
	sleep(ctx, duplicateWait)
	c := must(t.judge(s.receipts(ctx)))
	c.cpu, c.durability = used, s.durability(ctx)
	return c
}

// awaitCount waits for n deliveries. Once all records are due (at the time allDue), it gives up if deliveries stop.
func awaitCount(ctx context.Context, count func(context.Context) int, n int, allDue time.Time) {
	for last, changed := 0, allDue; time.Since(changed) < silence; sleep(ctx, slowPoll) {
		now := count(ctx)
		if now >= n {
			return
		}
		if now > last && time.Now().After(allDue) {
			changed = time.Now()
		}
		last = now
	}
}

// watchProcesses starts to measure the CPU time of processes, given their ids by name.
func watchProcesses(pids map[string]int) func() string {
	before := map[string]time.Duration{}
	for name, pid := range pids {
		before[name] = must(usageOf(pid)).cpu
	}
	return func() string {
		return strings.Join(per(slices.Sorted(maps.Keys(pids)), func(name string) string {
			return fmt.Sprintf("%s %.2f s", name, (must(usageOf(pids[name])).cpu - before[name]).Seconds())
		}), ", ")
	}
}
