package main

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

var chaosPart = flag.String("chaos.part", "", "part of TestFullChaos to run: 1 to 8, or all")

// onCluster runs three schedulers on three brokers, with cancels, replacements, retries and dead letters.
func onCluster(t *testing.T, args ...string) Result {
	t.Helper()
	testkafka.NeedLaunch(t)
	bin := testproc.Scheduler(t)
	testproc.Exclusive(t)
	o, err := parse(append(strings.Fields("-cluster -mixed -procs 3 -session-timeout 3s -parts 4 -targets 2 -size 100 -named 0.3 -cancel 0.5 -retries 0.1 -refused 0.02"),
		append(args, "-bin", bin, "-seed", seed(t))...))
	require.NoError(t, err)
	v, err := check(t.Context(), o)
	require.NoError(t, err)
	t.Log(v)
	return v
}

// Only records below the committed offsets are deleted here, so the result does not depend on
// how long a partition is without an owner.
func TestRecordsOutliveRetentionDespiteFaults(t *testing.T) {
	for _, delivery := range []string{atLeastOnce, exactlyOnce} {
		t.Run(delivery, func(t *testing.T) {
			v := onCluster(t, append(strings.Fields("-n 6000 -rate 1500 -delay 14s -retention 6s -trim -kill 3 -term 1 -freeze 1 -restart 1 -cut 3 -changes 6"), "-delivery", delivery)...)
			require.True(t, v.Kept(), v)
			require.Positive(t, v.Refused)
			require.Positive(t, v.Retries)
			require.Positive(t, v.Rescheduled)
		})
	}
}

// These are arguments for the runs of `make chaos`. Each run plans a few more faults than it is required to inject.
const (
	// Half of these delays exceed the retention.
	carryArgs = "-n 500000 -rate 2400 -delay 60s -retention 30s -kill 27 -term 10 -freeze 6 -restart 14 -cut 14"
	// With these arguments most records complete out of due order, and the rules change while records are pending.
	// Only retries expire: a source with max_lateness would dead-letter the backlog.
	workloadArgs = "-n 150000 -rate 2000 -delay 25s -lagging 30 -skewed 0.3 -backlog 100000 -roll 3 -term 6 " +
		"-retry-lateness 20s -pending-cancels 6 -varied -replay"
	// With this memory budget most payloads are dropped from memory, and must be refetched from Kafka.
	smallMemory = `memory:\n  budget: 8MiB\n  max_in_flight: 4MiB`
)

// part is one run of make chaos.
type part struct {
	delivery string
	args     string
	small    bool
	least    tally
}

var (
	carryFaults = tally{Kills: 25, Rebalances: 25, BrokerKills: 7, BrokerStops: 6, Cuts: 13, Freezes: 5}

	parts = []part{
		{exactlyOnce, carryArgs, false, carryFaults},
		{atLeastOnce, carryArgs, false, carryFaults},
		{exactlyOnce, carryArgs, true, carryFaults},
		{atLeastOnce, carryArgs, true, carryFaults},
		{exactlyOnce, workloadArgs + " -kill 6 -freeze 2 -restart 3 -cut 5", true, tally{Rolls: 2, Stops: 10, Kills: 4, Freezes: 1, BrokerKills: 1, Cuts: 4}},
		{atLeastOnce, workloadArgs, true, tally{Rolls: 3, Stops: 12}}, // No duplicate is allowed.
		{atLeastOnce, workloadArgs + " -kill 6", true, tally{Rolls: 2, Stops: 10, Kills: 4}},
	}
)

func (p part) run(t *testing.T) Result {
	t.Helper()
	// With this much overtime in all seven parts, make chaos still ends within its hour.
	args := append(strings.Fields(p.args), "-overtime", "2m", "-delivery", p.delivery, "-changes", "20")
	if p.small {
		args = append(args, "-config", smallMemory, "-used", "delay_scheduler_payloads_read_back_total")
	}
	return onCluster(t, args...)
}

func TestFullChaos(t *testing.T) {
	if *chaosPart == "" {
		t.Skip("it takes 35 minutes: run make chaos")
	}
	require.Regexp(t, fmt.Sprintf("^([1-%d]|all)$", len(parts)), *chaosPart, "PART")
	table := tableHead
	for i, part := range parts {
		name := strconv.Itoa(i + 1)
		if *chaosPart != "all" && *chaosPart != name {
			continue
		}
		t.Run(name, func(t *testing.T) {
			v := part.run(t)
			line := row(name, part, v)
			table += line
			fmt.Print(line)
			require.True(t, v.Kept(), v)
			f, least := v.Faults, part.least
			require.True(t, f.Kills >= least.Kills && f.Stops >= least.Stops && f.Rolls >= least.Rolls && f.Rebalances >= least.Rebalances &&
				f.BrokerKills+f.BrokerStops >= least.BrokerKills+least.BrokerStops && f.Cuts >= least.Cuts && f.Freezes >= least.Freezes,
				"the guarantees held, but the machine was too slow to inject all faults while records were pending, even in overtime: %+v", f)
			if part.args == carryArgs {
				require.Greater(t, v.Outlived, v.Records/10, "too few originals were deleted to prove anything")
				require.Greater(t, v.Cancelled, v.Records/20, "too few cancels were in time to prove anything")
			} else {
				require.Greater(t, v.Waited, (v.Records-v.Overtime)/5, "too few records waited for their targets to prove anything")
				require.Greater(t, v.Cancelled, v.Records/40, "too few cancels were in time to prove anything")
			}
			require.Positive(t, v.Rescheduled, "no release or reschedule was confirmed")
			require.Positive(t, v.ProgressRecords, "nothing was written to the progress topic")
		})
	}
	fmt.Print(table)
}

// tableHead begins the table of README.md.
const tableHead = `
| Part | Delivery | Seed | Records | SIGKILLs | SIGTERMs | Rolls | Rebalances | Broker restarts (killed) | Cuts | Freezes | Cancelled in time | Dead letters | Copies | Sent after deletion | Progress records | Lost | Early | Changed | Sent despite a cancel | Duplicates |
|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|
`

func row(name string, p part, v Result) string {
	f := v.Faults
	var b strings.Builder
	for _, cell := range []any{
		name, p.delivery, v.Seed, v.Records, f.Kills, f.Stops, f.Rolls, f.Rebalances, fmt.Sprintf("%d (%d)", f.BrokerKills+f.BrokerStops, f.BrokerKills), f.Cuts, f.Freezes,
		v.Cancelled, v.Refused + v.Expired, v.Copies, v.Outlived, v.ProgressRecords, v.Lost, v.Early, v.Changed, v.Revived, v.Allowed + v.Forbidden + v.OtherID,
	} {
		fmt.Fprintf(&b, "| %v ", cell)
	}
	return b.String() + "|\n"
}
