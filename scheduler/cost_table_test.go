package scheduler

import (
	"encoding/csv"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

// costTable has each backlog's costs in the release that did best overall (see betterThan), so a single figure may have been lower
// in another. Apart from budgets, targets and a missing target, any two settings meet in a row.
const costTable = "testdata/backlog_costs.csv"

// Partitions compete for memory in an order that synctest leaves open, so some costs vary by a fifth between runs.
const (
	// costRuns is the number of runs whose worst figures are written, so that a lucky one does not set the limit.
	costRuns = 4
	// medianRuns is the number of runs whose median is judged, if a cost is not about the table's or lower.
	medianRuns = 7

	aboutEqualCost = 1.1
	allowedCost    = 1.25
	// allowedPeak is in budgets, and applies whatever earlier releases took.
	allowedPeak = 1.35
)

var costsWrite = flag.String("costs.write", "", "this build's version: write its costs to "+costTable+" where they are better")

// costRow is a line of the table.
type costRow struct {
	costCase
	backlogCost

	release string
}

var costColumns = strings.Fields("size budgets cause order names partitions targets round_trip_ms target bystander again drain_s peak late_s release")

func (r *costRow) parse(fields []string) error {
	_, err := fmt.Sscan(strings.Join(fields, " "), &r.size, &r.budgets, &r.cause, &r.order, &r.names, &r.partitions, &r.targets, &r.roundTripMs,
		&r.target, &r.bystander, &r.again, &r.drain, &r.peak, &r.late, &r.release)
	return err
}

func (r *costRow) fields() []string {
	return strings.Fields(fmt.Sprintln(r.size, r.budgets, r.cause, r.order, r.names, r.partitions, r.targets, r.roundTripMs, r.target, r.bystander,
		fmt.Sprintf("%.2f %.2f %.2f %.2f", r.again, r.drain, r.peak, r.late), r.release))
}

func readCostTable(t *testing.T) []costRow {
	t.Helper()
	text, err := os.ReadFile(costTable)
	require.NoError(t, err)
	lines, err := csv.NewReader(strings.NewReader(string(text))).ReadAll()
	require.NoError(t, err)
	require.Equal(t, costColumns, lines[0])
	rows := make([]costRow, len(lines)-1)
	for i := range rows {
		require.NoError(t, rows[i].parse(lines[i+1]))
	}
	return rows
}

func writeCostTable(t *testing.T, rows []costRow) {
	t.Helper()
	lines := [][]string{costColumns}
	for i := range rows {
		lines = append(lines, rows[i].fields())
	}
	var text strings.Builder
	require.NoError(t, csv.NewWriter(&text).WriteAll(lines))
	require.NoError(t, os.WriteFile(costTable, []byte(text.String()), 0o600))
}

// times returns a multiple of a cost, with some slack for figures near zero.
func (c backlogCost) times(factor float64) backlogCost {
	peak := min(factor*c.fullPeak(), allowedPeak)
	return backlogCost{again: factor*c.again + 0.15, drain: factor*c.drain + 0.5, peak: peak, late: factor*c.late + 0.25}
}

// fullPeak is at least 1, because memory within the budget is there to be used.
func (c backlogCost) fullPeak() float64 { return max(c.peak, 1) }

func (c backlogCost) within(most backlogCost) bool {
	return c.again <= most.again && c.drain <= most.drain && c.peak <= most.peak && c.late <= most.late
}

// sortedCosts repeats a first run up to n runs, and sorts each figure separately, lowest first.
func (c costCase) sortedCosts(t *testing.T, first backlogCost, n int) []backlogCost {
	t.Helper()
	runs := []backlogCost{first}
	for len(runs) < n {
		runs = append(runs, c.measure(t))
	}
	var again, drain, peak, late []float64
	for _, run := range runs {
		again = append(again, run.again)
		drain = append(drain, run.drain)
		peak = append(peak, run.peak)
		late = append(late, run.late)
	}
	for _, figures := range [][]float64{again, drain, peak, late} {
		slices.Sort(figures)
	}
	for i := range runs {
		runs[i] = backlogCost{again: again[i], drain: drain[i], peak: peak[i], late: late[i]}
	}
	return runs
}

// betterThan prefers the build that keeps allowedPeak, then the one whose bystander is not late, and then the one with a clearly
// lower product of reads, time and memory.
func (c backlogCost) betterThan(other backlogCost) bool {
	if max(c.peak, other.peak) > allowedPeak {
		return c.peak < other.peak
	}
	isLate := func(a, b backlogCost) bool { return a.late > max(b.times(allowedCost).late, isolatedWithin.Seconds()) }
	if isLate(c, other) || isLate(other, c) {
		return c.late < other.late
	}
	product := func(c backlogCost) float64 { return (1 + c.again) * c.drain * c.fullPeak() }
	return product(c)*aboutEqualCost < product(other)
}

func TestBacklogsCostNoMoreThanInAnyRelease(t *testing.T) {
	slow(t)
	if os.Getenv(testseed.EnvOnlyFirst) != "" {
		t.Skip("it takes minutes: run make test-models")
	}
	rows := readCostTable(t)
	if *costsWrite != "" {
		t.Cleanup(func() { writeCostTable(t, rows) })
	}
	for i := range rows {
		row := &rows[i]
		t.Run(row.name(), func(t *testing.T) {
			t.Parallel()
			cost := row.measure(t)
			t.Logf("COST %s %.2f %.2f %.2f %.2f", row.name(), cost.again, cost.drain, cost.peak, cost.late)
			if *costsWrite == "" {
				if !cost.within(row.times(aboutEqualCost)) {
					cost = row.sortedCosts(t, cost, medianRuns)[medianRuns/2]
				}
				require.True(t, cost.within(row.times(allowedCost)), "%+v is worse than %+v in %s", cost, row.backlogCost, row.release)
				return
			}
			cost = row.sortedCosts(t, cost, costRuns)[costRuns-1]
			isNew := row.drain == 0
			if isNew || cost.betterThan(row.backlogCost) {
				row.backlogCost = cost
				row.release = *costsWrite
			}
		})
	}
}
