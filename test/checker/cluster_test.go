package main

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testkafka"
	"delay-scheduler/internal/testproc"
)

var chaosPart = flag.String("chaos.part", "", "part of TestFullChaos to run: 1 to 4, or all")

// onCluster runs three schedulers on three brokers, with cancels, replacements, retries and dead letters.
func onCluster(t *testing.T, args ...string) Verdict {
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
func TestCarriedRecordsSurviveFaultsOfProcessesBrokersAndConnections(t *testing.T) {
	for _, delivery := range []string{atLeastOnce, exactlyOnce} {
		t.Run(delivery, func(t *testing.T) {
			v := onCluster(t, append(strings.Fields("-n 6000 -rate 1500 -delay 14s -retention 6s -trim -kill 3 -term 1 -freeze 1 -restart 1 -cut 3"), "-delivery", delivery)...)
			require.True(t, v.Kept(), v)
			require.Positive(t, v.Refused)
			require.Positive(t, v.Retries)
		})
	}
}

// A part plans a few more faults than it must inject. Half of its delays exceed the retention.
const (
	partArgs = "-n 500000 -rate 2400 -delay 60s -retention 30s -kill 27 -term 10 -freeze 6 -restart 14 -cut 14"
	// With this budget most payloads are evicted, and must be read again from their copies.
	smallMemory = `memory:\n  budget: 8MiB\n  max_in_flight: 4MiB`
)

var parts = [][]string{
	{"-delivery", exactlyOnce},
	{"-delivery", atLeastOnce},
	{"-delivery", exactlyOnce, "-config", smallMemory, "-used", "delay_scheduler_payloads_read_back_total"},
	{"-delivery", atLeastOnce, "-config", smallMemory, "-used", "delay_scheduler_payloads_read_back_total"},
}

func TestFullChaos(t *testing.T) {
	if *chaosPart == "" {
		t.Skip("it takes 20 minutes: run make chaos")
	}
	require.Contains(t, []string{"1", "2", "3", "4", "all"}, *chaosPart, "PART")
	table := tableHead
	for i, part := range parts {
		name := strconv.Itoa(i + 1)
		if *chaosPart != "all" && *chaosPart != name {
			continue
		}
		t.Run(name, func(t *testing.T) {
			v := onCluster(t, slices.Concat(strings.Fields(partArgs), part)...)
			line := row(name, part[1], v)
			table += line
			fmt.Print(line)
			require.True(t, v.Kept(), v)
			f := v.Faults
			require.True(t, f.Kills >= 25 && f.Rebalances >= 25 && f.BrokerKills+f.BrokerStops >= 13 && f.Cuts >= 13 && f.Freezes >= 5,
				"the guarantees held, but the machine was too slow to inject all faults while records were pending: %+v", f)
			require.Greater(t, v.Outlived, v.Records/10, "too few originals were deleted to prove anything")
			require.Greater(t, v.Cancelled, v.Records/20, "too few cancels were in time to prove anything")
		})
	}
	fmt.Print(table)
}

// tableHead begins the table of docs/reliability.md.
const tableHead = `
| Part | Delivery | Seed | Records | SIGKILLs | Rebalances | Broker restarts (killed) | Cuts | Freezes | Cancelled in time | Dead letters | Copies | Sent after deletion | Lost | Early | Changed | Sent despite a cancel | Duplicates |
|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|
`

func row(part, delivery string, v Verdict) string {
	f := v.Faults
	var b strings.Builder
	for _, cell := range []any{
		part, delivery, v.Seed, v.Records, f.Kills, f.Rebalances, fmt.Sprintf("%d (%d)", f.BrokerKills+f.BrokerStops, f.BrokerKills), f.Cuts, f.Freezes,
		v.Cancelled, v.Refused, v.Copies, v.Outlived, v.Lost, v.Early, v.Changed, v.Revived, v.Allowed + v.Forbidden + v.OtherID,
	} {
		fmt.Fprintf(&b, "| %v ", cell)
	}
	return b.String() + "|\n"
}
