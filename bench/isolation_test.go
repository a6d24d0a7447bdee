package main

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimersAreLateFromWhenTheReaderPassedTheBacklog(t *testing.T) {
	r := &isolationRun{w: isolationRow{records: 100}, timers: 2 + baselineTimers, began: time.UnixMilli(1000), reached: time.UnixMilli(5000)}
	timers := deliveries{{number: 100, due: 2000, appended: 5100}, {number: 101, due: 6000, appended: 6620}, {number: 102, due: 9000, appended: 9020}}

	f := r.latenessFigure(timers)
	require.InDelta(t, 600, f.Value, 0)
	require.False(t, *f.Held)

	r.w.variant = exactVariant
	require.True(t, *r.latenessFigure(timers).Held)
	require.ErrorContains(t, try(func() { r.latenessFigure(timers[2:]) }), "none arrived")
}

func TestIsolationVariantsShareOneRowOfThePage(t *testing.T) {
	r := reportOf("Monday")
	for name, late := range map[string]float64{"isolation-link": 40, "isolation-link-cache": 50, "isolation-link-names": 900} {
		for _, f := range []figure{
			goalIsolated.judged(valueFigure(name+addedLateness, wholeMillis, late)), valueFigure(name+drainTime, seconds, late),
			quotientFigure(name+refetchRatio, 1), quotientFigure(name+memoryRatio, late/1000),
		} {
			f.Measurement = name
			r.add(f)
		}
	}

	page := published(t).with(r).render("report.md")

	require.Contains(t, page, "|`link`|12,000 × 10 kB at 3 MB/s|40 ms|50 ms|900 ms||40.00 s|1.00|0.90||\n")
	require.Contains(t, page, "|900 ms|≤500 ms, **missed**|")
	require.NotContains(t, page, "`isolation-link-cache`")
}

func TestIsolationAloneNeedsNoOtherBroker(t *testing.T) {
	o, err := parse([]string{"-only", "isolation"}, io.Discard)
	require.NoError(t, err)
	require.Contains(t, o.only, "isolation-pause-exactly-once")
	require.True(t, o.onlyIsolation())
	require.False(t, o.needsWarmUp())
}
