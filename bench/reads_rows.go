package main

import (
	"context"
	"fmt"
	"time"
)

const (
	usualBudget = 256 << 20 // the default memory.budget
	tinyValue   = 100
	// overdueReads is the most bytes that may be refetched for each one delivered, if the records are overdue at the start.
	overdueReads = 1.5
	// cachedReads is the most bytes that may be refetched for each one delivered, with the payload cache.
	cachedReads = 2
	// networkRoundTrip is about the latency between distant availability zones.
	networkRoundTrip = 5 * time.Millisecond
)

var goalReadsExplained = goal{must: 1, atLeast: true}

// readsRow is a workload whose payloads exceed the memory budget.
type readsRow struct {
	id, what   string
	records    int
	size       int           // of a value; 0: smallValue
	partitions int           // of the source; 0: the usual number
	span       time.Duration // the period in which the records are due
	budget     int64
	most       float64 // bytes refetched for each one delivered, without the cache; 0: no requirement
	quota      float64 // consumer_byte_rate; 0: none
	rate       int     // the target's limit in records per second; 0: none

	// These are required with a round trip and without the cache. Zero adds no requirement.
	copies float64 // the time to deliver, in plain copies of the log
	p99    float64 // lateness in ms

	overdue    bool // the scheduler starts when all records are due
	dueOrder   bool // an overdue row keeps the default of sources[].overdue_order, instead of log
	named      bool // nothing can be sent before the log is read to its end
	compressed bool // the batches compress to about a tenth
	ordered    bool // the records are due in log order, not at random
	paused     bool // the target is resumed when all records are due
	simulated  bool // it runs under synctest, with batches of 1 MB

	cache     bool
	roundTrip time.Duration
}

var readsRows = []readsRow{
	{id: "fixed", what: "in due order", records: 500_000, span: time.Minute, budget: leastBudget, most: 1.6, ordered: true},
	{id: "50k", what: "scattered", records: 50_000, span: time.Minute, budget: leastBudget, most: 2.1},
	{id: "500k", what: "scattered", records: 500_000, span: time.Minute, budget: leastBudget, most: 25, p99: 500},
	{id: "quota", what: "under a quota", records: 500_000, span: time.Minute, budget: leastBudget, most: 25, quota: 50e6},
	{id: "pause", what: "after a pause", records: 500_000, span: time.Minute, budget: leastBudget, most: 19, copies: 13, paused: true},
	{id: "2m", what: "scattered", records: 2_000_000, span: 2 * time.Minute, budget: usualBudget, most: 12},
	{id: "import", what: "imported", records: 500_000, span: 48 * time.Hour, budget: usualBudget, most: 10, simulated: true},
	{id: "5m", what: "scattered", records: 5_000_000, span: 2 * time.Minute, budget: usualBudget, most: cachedReads, cache: true},
	{id: "overdue", what: "overdue", records: 1_500_000, span: time.Minute, budget: usualBudget, most: 0.2, copies: 2, overdue: true},
	{id: "limited", what: "overdue under a limit", records: 1_000_000, span: time.Minute, budget: usualBudget, most: overdueReads, overdue: true, rate: 40_000},
	{id: "named", what: "overdue with names", records: 1_000_000, span: time.Minute, budget: usualBudget, most: overdueReads, overdue: true, named: true},
	{id: "tiny", what: "overdue with names, 100 B", records: 500_000, size: tinyValue, span: time.Minute, budget: leastBudget, most: overdueReads, overdue: true, named: true},
	{id: "sidecar", what: "overdue with names", records: 300_000, span: time.Minute, budget: leastBudget, most: overdueReads, overdue: true, named: true},
	{id: "10kb", what: "overdue with names, 10 kB", records: 100_000, size: 10_000, span: time.Minute, budget: leastBudget, most: overdueReads, overdue: true, named: true},
	{id: "zstd", what: "overdue with names, zstd", records: 250_000, span: time.Minute, budget: leastBudget, overdue: true, named: true, compressed: true},
}

// readsMeasurements returns each row without and with the cache, on loopback and with a network's round trip. An overdue
// backlog is measured only without the cache.
func readsMeasurements() (all []measurement) {
	add := func(w readsRow) {
		for _, roundTrip := range []time.Duration{0, networkRoundTrip} {
			variant := w
			variant.roundTrip = roundTrip
			all = append(all, measurement{variant.name(), func(b *bench, ctx context.Context) { b.reads(ctx, variant) }})
		}
	}
	for _, w := range readsRows {
		if !w.cache {
			add(w)
		}
		if !w.overdue {
			w.cache = true
			add(w)
		}
	}
	return all
}

// name is what the flag -only selects.
func (w readsRow) name() string { return "reads-" + w.id + w.variant("-") }

func (w readsRow) title() string { return short(w.records) + " " + w.what + w.variant(", ") }

func (w readsRow) variant(separator string) (text string) {
	if w.cache {
		text += separator + "cache"
	}
	if w.roundTrip > 0 {
		text += fmt.Sprint(separator, w.roundTrip)
	}
	return text
}

// scaled returns a smaller or shorter workload. The budget keeps its proportion to the records, and the quota to their rate.
func (w readsRow) scaled(size, length float64) readsRow {
	w.records = max(int(float64(w.records)*size), partitions)
	w.budget = max(int64(float64(w.budget)*size), smallestBudget)
	w.span = max(time.Duration(float64(w.span)*length), time.Second)
	w.quota = float64(int64(w.quota * size / length)) // Brokers take only whole numbers.
	return w
}

// lead returns the time for writing and indexing the records before the first is due.
func (w readsRow) lead() time.Duration {
	needed := float64(w.records) / readsLoadRate
	if w.quota > 0 {
		needed += float64(w.records) * smallValue / w.quota
	}
	return 5*time.Second + time.Duration(needed*float64(time.Second))
}

// cacheSize returns a memory.cache_size that holds all records.
func (w readsRow) cacheSize() int64 { return max(2*int64(w.records)*smallValue, 256<<20) }

// exceedsQuota reports whether the refetches need more than the quota, so that records must be late.
func (w readsRow) exceedsQuota() bool { return w.quota > 0 && !w.cache }

// backlog reports whether all records are due before the first can be sent.
func (w readsRow) backlog() bool { return w.paused || w.overdue }

// needsLink reports whether the round trip limits how fast payloads are read again.
func (w readsRow) needsLink() bool { return w.roundTrip > 0 && !w.cache }

// limitsLateness reports whether the row has its own requirement for lateness.
func (w readsRow) limitsLateness() bool { return w.needsLink() && w.p99 > 0 }

func (w readsRow) goal() goal {
	if w.cache {
		return goal{must: min(w.most, cachedReads)}
	}
	return goal{must: w.most}
}
