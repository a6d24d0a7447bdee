package main

import (
	"context"
	"io"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLostAndDuplicatedRecordsAreCountedSeparately(t *testing.T) {
	table := timetable{start: time.UnixMilli(1000), offsets: []time.Duration{0, time.Second, 2 * time.Second, 3 * time.Second}}

	c, err := table.judge([]receipt{
		{Number: 0, Stored: 1_001_000, Received: 1_001_500},
		{Number: 1, Stored: 1_999_000, Received: 1_999_999},
		{Number: 2, Stored: 3_004_000, Received: 3_007_000},
		{Number: 0, Stored: 9_000_000, Received: 9_000_000},
	})

	require.NoError(t, err)
	require.Equal(t, consumed{late: spread{P50: 1.5, P99: 7, Max: 7}, behind: 3, early: 1, lost: 1, duplicated: 1}, c)
}

func TestBenchmarkFailsIfUnsentRecordOrNothingArrives(t *testing.T) {
	table := timetable{offsets: make([]time.Duration, 2)}

	_, err := table.judge([]receipt{{Number: 2}})
	require.ErrorContains(t, err, "received record 2, but only 2 were sent")
	_, err = table.judge(nil)
	require.ErrorContains(t, err, "received none of 2")
}

func TestGeneratedRecordsHaveDelaysInRequestedRange(t *testing.T) {
	offsets := steadyOffsets(100, 2*time.Second, time.Second, 3*time.Second)
	table := timetable{start: time.UnixMilli(1_800_000_000_000), offsets: offsets}

	require.Len(t, offsets, 200)
	for i, r := range table.records("target", 50, 150) {
		number := 50 + i
		require.Equal(t, appendKey(nil, number), r.Key)
		require.Equal(t, strconv.FormatInt(table.due(number).UnixMilli(), 10), string(r.Value[:dueDigits]))
		require.Zero(t, offsets[number]%time.Millisecond)
		sent := time.Duration(number) * 10 * time.Millisecond
		require.InDelta(t, 2*time.Second, offsets[number]-sent, float64(time.Second))
	}
}

func TestWaitForDeliveriesEndsWhenAllArriveOrArrivalsStop(t *testing.T) {
	for name, c := range map[string]struct {
		arriving, want time.Duration // how long records keep arriving (one a second, 100 at most), and the expected wait
	}{
		"all":          {arriving: time.Hour, want: 100 * time.Second},
		"some":         {arriving: 80 * time.Second, want: 80*time.Second + silence},
		"none overdue": {arriving: 5 * time.Second, want: time.Minute + silence},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				count := func(context.Context) int { return int(min(time.Since(began), c.arriving).Seconds()) }

				awaitCount(t.Context(), count, 100, began.Add(time.Minute))

				require.Equal(t, c.want, time.Since(began))
			})
		})
	}
}

func TestNATSDeliveryErrorsDoNotFailTheRun(t *testing.T) {
	clean := &contender{runs: []consumed{{late: spread{Max: 100}}}}
	faulty := &contender{runs: []consumed{{late: spread{Max: 1000}, early: 1, lost: 200, duplicated: 3}}}
	compare := func(ours, nats *contender) *report {
		b := &bench{o: options{records: 1000}, report: &report{}, stderr: io.Discard}
		b.reportNATSBurst(ours, nats)
		b.report.markUnenforced()
		return b.report
	}

	r := compare(clean, faulty)

	require.Equal(t, "12.5 (10000/s against 800/s)", r.Figures[0].Text)
	require.Equal(t, "goal missed", r.Figures[0].verdict())
	require.Equal(t, "0, 0, 0 (NATS: 1, 200, 3)", r.Figures[len(r.Figures)-1].Text)
	require.False(t, r.missed())
	require.True(t, compare(faulty, clean).missed())
}
