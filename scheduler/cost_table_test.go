package scheduler

import (
	"encoding/csv"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

// costTable has the lowest cost at which any release has sent each backlog. Apart from budgets, any two settings meet in a row.
const costTable = "testdata/backlog_costs.csv"

// costWriteRuns is the number of runs whose worst figures are written, so that a lucky one does not set the limit.
const costWriteRuns = 4

var costsWrite = flag.String("costs.write", "", "this build's version: write its costs to "+costTable+" where they are better")

// costRow is a line of the table.
type costRow struct {
	costCase
	backlogCost

	release string
}

var costColumns = strings.Fields("size budgets cause order names partitions round_trip_ms target bystander again drain_s peak late_s release")

func (r *costRow) parse(fields []string) error {
	_, err := fmt.Sscan(strings.Join(fields, " "), &r.size, &r.budgets, &r.cause, &r.order, &r.names, &r.partitions, &r.roundTripMs, &r.target, &r.bystander,
		&r.again, &r.drain, &r.peak, &r.late, &r.release)
	return err
}

func (r *costRow) fields() []string {
	return strings.Fields(fmt.Sprintln(r.size, r.budgets, r.cause, r.order, r.names, r.partitions, r.roundTripMs, r.target, r.bystander,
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

// allowedCost is 1.25 times a cost. The slack covers the order in which goroutines run at one instant, which synctest leaves open.
func allowedCost(c backlogCost) backlogCost {
	const factor = 1.25
	return backlogCost{again: factor*c.again + 0.15, drain: factor*c.drain + 0.5, peak: factor * c.fullPeak(), late: factor*c.late + 0.25}
}

// fullPeak is at least 1, because memory within the budget is there to be used.
func (c backlogCost) fullPeak() float64 { return max(c.peak, 1) }

func (c backlogCost) within(most backlogCost) bool {
	return c.again <= most.again && c.drain <= most.drain && c.peak <= most.peak && c.late <= most.late
}

func (c backlogCost) worst(d backlogCost) backlogCost {
	return backlogCost{again: max(c.again, d.again), drain: max(c.drain, d.drain), peak: max(c.peak, d.peak), late: max(c.late, d.late)}
}

// betterThan prefers the build whose bystander is not late, and then the one with the lower product of reads, time and memory.
func (c backlogCost) betterThan(other backlogCost) bool {
	isLate := func(a, b backlogCost) bool { return a.late > max(allowedCost(b).late, isolatedWithin.Seconds()) }
	if isLate(c, other) || isLate(other, c) {
		return c.late < other.late
	}
	product := func(c backlogCost) float64 { return (1 + c.again) * c.drain * c.fullPeak() }
	return product(c) < product(other)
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
				require.True(t, cost.within(allowedCost(row.backlogCost)), "%+v is worse than %+v in %s", cost, row.backlogCost, row.release)
				return
			}
			for range costWriteRuns - 1 {
				cost = cost.worst(row.measure(t))
			}
			isNew := row.drain == 0
			if isNew || cost.betterThan(row.backlogCost) {
				row.backlogCost = cost
				row.release = *costsWrite
			}
		})
	}
}
