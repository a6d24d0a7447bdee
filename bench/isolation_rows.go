package main

import (
	"cmp"
	"context"
	"time"
)

// The variants of an isolation row, as they end a measurement's name.
const (
	plainVariant = ""
	cacheVariant = "-cache"
	namesVariant = "-names"
	exactVariant = "-exactly-once"
)

const (
	isolationPartitions = 4
	// isolationLoadRate is a low estimate of how many bytes are written and indexed in a second.
	isolationLoadRate = 50e6
	// headerLoadTime is a high estimate of what each added header takes.
	headerLoadTime = time.Microsecond
)

var (
	allVariants   = []string{plainVariant, cacheVariant, namesVariant, exactVariant}
	usualVariants = []string{plainVariant, cacheVariant, namesVariant}
	onlyPlain     = []string{plainVariant}
	onlyExact     = []string{exactVariant}

	goalIsolated      = goal{must: 500, unit: " ms"}
	goalExactIsolated = goal{must: 1000, unit: " ms"}
)

// isolationRow is a due backlog that shares its source with the timers of another target.
type isolationRow struct {
	id, what      string
	records, size int
	headers       int      // empty ones that are added to each record
	partitions    int      // of the source; 0: isolationPartitions
	targets       int      // over which the backlog is spread; 0: one
	budget        int64    // 0: leastBudget
	variants      []string // nil: usualVariants

	link      int           // bytes per second to the backlog's broker; 0: no limit
	roundTrip time.Duration // added to that broker's responses
	quota     float64       // producer_byte_rate; with one, that broker also leads the timers' target
	rate      int           // the backlog's rate limit in records per second; 0: none

	overdue    bool // the scheduler starts when the backlog is due
	paused     bool // the target is resumed when the backlog is due
	evicted    bool // the timers are written before the backlog, which evicts their payloads
	knownLimit bool // the timers are expected to be late

	variant string
}

var isolationRows = []isolationRow{
	{id: "link", what: "12,000 × 10 kB at 3 MB/s", records: 12_000, size: 10_000, link: 3e6},
	{id: "distant", what: "60,000 × 2 kB, answers 200 ms late, 12 partitions", records: 60_000, size: 2000, roundTrip: 200 * time.Millisecond, partitions: 12},
	{id: "large", what: "100 × 900 kB at 3 MB/s", records: 100, size: 900_000, link: 3e6},
	{id: "default", what: "45,000 × 10 kB at 10 MB/s, 256 MiB, 12 partitions", records: 45_000, size: 10_000, link: 10e6, budget: usualBudget, partitions: 12},
	{id: "overdue", what: "12,000 × 10 kB overdue at a start, at 1 MB/s", records: 12_000, size: 10_000, link: 1e6, overdue: true},
	{id: "healthy", what: "60,000 × 5 kB", records: 60_000, size: 5000, variants: allVariants},
	{id: "pause", what: "30,000 × 10 kB after a pause, 12 partitions", records: 30_000, size: 10_000, partitions: 12, paused: true, variants: allVariants},
	{id: "evicted", what: "As `link`, written after the timers", records: 12_000, size: 10_000, link: 3e6, evicted: true},
	{id: "fifty", what: "50 targets, each 160 × 10 kB, at 3 MB/s", records: 8000, size: 10_000, link: 3e6, targets: 50},
	{id: "48", what: "300 × 900 kB at 20 MB/s, 48 partitions", records: 300, size: 900_000, link: 20e6, partitions: 48},
	{id: "headers", what: "40 records with 90,000 empty headers each", records: 40, size: valueBytes, headers: 90_000},
	{id: "transaction", what: "3,000 × 10 kB at 1 MB/s", records: 3000, size: 10_000, link: 1e6, knownLimit: true, variants: onlyExact},
	{id: "transaction-limit", what: "As `transaction`, limited to 80/s", records: 3000, size: 10_000, link: 1e6, rate: 80, variants: onlyExact},
	{id: "quota", what: "2,000 × 10 kB under a produce quota of 1 MB/s, on the timers' broker", records: 2000, size: 10_000, quota: 1e6, knownLimit: true, variants: onlyPlain},
	{id: "quota-limit", what: "As `quota`, limited to 80/s", records: 2000, size: 10_000, quota: 1e6, rate: 80, variants: onlyPlain},
}

func isolationMeasurements() (all []measurement) {
	for _, row := range isolationRows {
		if row.variants == nil {
			row.variants = usualVariants
		}
		for _, variant := range row.variants {
			w := row
			w.variant = variant
			all = append(all, measurement{w.name(), func(b *bench, ctx context.Context) { b.isolation(ctx, w) }})
		}
	}
	return all
}

// name is what the flag -only selects.
func (w isolationRow) name() string { return "isolation-" + w.id + w.variant }

func (w isolationRow) exactlyOnce() bool { return w.variant == exactVariant }

// scaled fills in the defaults, and multiplies the records and the budget by a factor.
func (w isolationRow) scaled(factor float64) isolationRow {
	w.partitions = cmp.Or(w.partitions, isolationPartitions)
	w.targets = cmp.Or(w.targets, 1)
	w.records = max(int(float64(w.records/w.targets)*factor), 1) * w.targets
	w.budget = max(int64(float64(cmp.Or(w.budget, leastBudget))*factor), smallestBudget)
	return w
}

// timeAt returns how long the backlog's values take at a rate in bytes per second.
func (w isolationRow) timeAt(rate int) time.Duration {
	return time.Duration(w.records*w.size) * time.Millisecond / time.Duration(rate) * 1000
}
