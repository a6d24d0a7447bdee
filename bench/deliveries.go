package main

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/dev/measure"
)

type delivery struct {
	number, partition int32
	offset            int64
	due, appended     int64 // due time and append time, in epoch ms
}

// deliveries are the records of a topic, in no particular order.
type deliveries []delivery

// scan reads a topic to its current end, and returns the time of the first fetch. It calls visit
// from one goroutine for each partition.
func (c *cluster) scan(ctx context.Context, topic string, visit func(records []delay.Record) error) (began time.Time) {
	return must(measure.Scan(ctx, c.admin, c.options(), topic, func(_ int32, records []delay.Record) error { return visit(records) }))
}

// plainRead reads a topic of n records without looking at them, and returns the time that it took.
func (c *cluster) plainRead(ctx context.Context, topic string, n int) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(n))
	defer cancel()
	runtime.GC() // Collect the previous run's garbage before the timing starts.
	var read atomic.Int64
	took := time.Since(c.scan(ctx, topic, func(records []delay.Record) error {
		read.Add(int64(len(records)))
		return nil
	}))
	if read.Load() != int64(n) {
		check(fmt.Errorf("read %s: %d records of %d", topic, read.Load(), n))
	}
	return took
}

// read returns all records of a topic. It parses each due time from the start of the value, where the load generator put it.
func (c *cluster) read(ctx context.Context, topic string) deliveries {
	return c.readWith(ctx, topic, dueOf)
}

// readWith returns all records of a topic, except those of whileBusy, and calls due to get each record's due time.
func (c *cluster) readWith(ctx context.Context, topic string, due func(*delay.Record) (int64, error)) (all deliveries) {
	c.each(ctx, topic, func(r *delay.Record) {
		if !r.AppendTime {
			check(fmt.Errorf("%s does not use LogAppendTime", topic))
		}
		if !isOthers(r) {
			all = append(all, deliveryOf(r, must(due(r))))
		}
	})
	return all
}

func (c *cluster) each(ctx context.Context, topic string, visit func(*delay.Record)) {
	var mu sync.Mutex
	c.scan(ctx, topic, func(records []delay.Record) error {
		mu.Lock()
		defer mu.Unlock()
		return try(func() {
			for i := range records {
				visit(&records[i])
			}
		})
	})
}

// count returns the number of records in a topic that has no transactions.
func (c *cluster) count(ctx context.Context, topic string) (n int) {
	for _, partition := range must(c.admin.Bounds(ctx, topic)) {
		n += int(partition.End)
	}
	return n
}

// awaitStable waits until a topic has no open transaction. A transaction can still be open after its commit was acknowledged,
// because the broker writes the commit markers later.
func (c *cluster) awaitStable(ctx context.Context, topic string) {
	ctx, cancel := context.WithTimeout(ctx, adminWait)
	defer cancel()
	isOpen := func(b kafkaadmin.Bounds) bool { return b.Stable < b.End }
	for slices.ContainsFunc(slices.Collect(maps.Values(must(c.admin.Bounds(ctx, topic)))), isOpen) {
		sleep(ctx, fastPoll)
	}
}

func deliveryOf(r *delay.Record, due int64) delivery {
	return delivery{number: int32(must(numberOf(r.Key))), partition: r.Partition, offset: r.Offset, due: due, appended: r.Timestamp}
}

func numberOf(key []byte) (int, error) {
	n, err := strconv.ParseUint(string(bytes.TrimPrefix(key, []byte("key-"))), 10, 31)
	if err != nil {
		return 0, fmt.Errorf("the key %q was not written by this run", key)
	}
	return int(n), nil
}

// dueOf parses the due time, in epoch ms, at the start of a generated record's value.
func dueOf(r *delay.Record) (int64, error) {
	due, err := strconv.ParseInt(string(r.Value[:min(dueDigits, len(r.Value))]), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s/%d at offset %d was not written by this run: %w", r.Topic, r.Partition, r.Offset, err)
	}
	return due, nil
}

// noDue returns a zero due time. Pass it to readWith for records whose due time does not matter.
func noDue(*delay.Record) (int64, error) { return 0, nil }

// period is a half-open range of epoch milliseconds.
type period struct{ from, to int64 }

func periodOf(from time.Time, length time.Duration) period {
	return period{from.UnixMilli(), from.Add(length).UnixMilli()}
}

func (p period) contains(ms int64) bool { return ms >= p.from && ms < p.to }

// lateness returns each record's append time minus its due time, in ms.
func (d deliveries) lateness() []int64 {
	return per(d, func(r delivery) int64 { return r.appended - r.due })
}

// latenessIn returns the lateness of the records that were due in a period. There must be some.
func (d deliveries) latenessIn(p period) (late []int64) {
	for _, r := range d {
		if p.contains(r.due) {
			late = append(late, r.appended-r.due)
		}
	}
	if len(late) == 0 {
		check(fmt.Errorf("no record was due in a measured period of %d ms: raise -rate or -window", p.to-p.from))
	}
	return late
}

// wholeP99 returns the p99 lateness in a period, in whole ms. It returns at least 1, so that callers can divide by the result.
func (d deliveries) wholeP99(p period) float64 {
	return float64(max(percentile(d.latenessIn(p), 99), 1))
}

func (d deliveries) appendSpan() (first, last time.Time) {
	if len(d) == 0 {
		return first, last
	}
	times := per(d, func(r delivery) int64 { return r.appended })
	return time.UnixMilli(slices.Min(times)), time.UnixMilli(slices.Max(times))
}

// copies returns how often each record was delivered, indexed by the record's sequence number (0 to n-1).
func (d deliveries) copies(n int) []int {
	copies := make([]int, n)
	for _, r := range d {
		if int(r.number) >= n {
			check(fmt.Errorf("the key %q was not written by this run", appendKey(nil, int(r.number))))
		}
		copies[r.number]++
	}
	return copies
}

// duplicates counts the deliveries beyond the first of each record. n is the number of records sent.
func (d deliveries) duplicates(n int) int {
	return sum(per(d.copies(n), func(copies int) int { return max(copies-1, 0) }))
}

// faults counts the violations of the delivery guarantees in one run: early, lost or duplicated records.
type faults struct {
	early   int
	missing int // the difference between the numbers of records sent and delivered
}

func (f faults) found() faults { return f }

// faults counts the records in d that arrived early, and by how many the number of deliveries differs from the number sent.
func (d deliveries) faults(sent int) faults {
	f := faults{missing: max(sent-len(d), len(d)-sent)}
	for _, r := range d {
		if r.appended < r.due {
			f.early++
		}
	}
	return f
}

// reportFaults adds two counts to the report that must be zero over all runs: early records, and lost or duplicated ones.
func reportFaults[R interface{ found() faults }](r *report, name string, runs ...R) {
	r.zero(name+": early", sum(per(runs, func(run R) int { return run.found().early })))
	r.zero(name+": lost or duplicated", sum(per(runs, func(run R) int { return run.found().missing })))
}
