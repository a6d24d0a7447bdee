package main

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBenchmarkFigureIsRatedMissedPassOrGoalMet(t *testing.T) {
	atMost := goal{must: 1.3, aim: 1.1}
	atLeast := goal{must: 190_000, aim: 400_000, atLeast: true, unit: "/s"}
	for _, c := range []struct {
		goal          goal
		value         float64
		must, verdict string
	}{
		{atMost, 1.1, "<= 1.3", "pass, goal met"},
		{atMost, 1.2, "<= 1.3", "pass"},
		{atMost, 1.31, "<= 1.3", "MISSED"},
		{atLeast, 400_000, ">= 190000/s", "pass, goal met"},
		{atLeast, 190_000, ">= 190000/s", "pass"},
		{atLeast, 189_999, ">= 190000/s", "MISSED"},
		{goal{must: 1}, 1, "<= 1", "pass"},
	} {
		f := c.goal.judged(figure{Value: c.value})
		require.Equal(t, c.must, f.Must)
		require.Equal(t, c.verdict, f.verdict(), "%v", c.value)
	}
}

// slow returns a report with three failed figures: an absolute limit, a ratio, and a count of lost records.
func slow(m machine) *report {
	r := &report{Machine: m}
	r.judge(goal{must: 10, absolute: true}, figure{Name: "absolute", Value: 20})
	r.judge(goal{must: 1}, figure{Name: "ratio", Value: 2})
	r.zero("lost", 1)
	return r
}

func verdicts(r *report) (all []string) {
	r.markUnenforced()
	for i := range r.Figures {
		all = append(all, r.Figures[i].verdict())
	}
	return all
}

func TestSlowMachineWaivesAbsoluteButNotRatioRequirements(t *testing.T) {
	const missed, unenforced = "MISSED", "missed, not enforced"
	fine := machine{CopyRate: 400_000, Probed: true, IdleP99: 4}
	require.Equal(t, []string{missed, missed, missed}, verdicts(slow(fine)))
	require.Contains(t, slow(fine).enforcement(), "All requirements are enforced.")
	for why, m := range map[string]machine{
		"the plain copy reaches 399999/s, not 400000":   {CopyRate: 399_999, Probed: true, IdleP99: 4},
		"the idle probe has a p99 of 5 ms, not under 5": {CopyRate: 400_000, Probed: true, IdleP99: 5},
		"the run lacks a plain copy or an idle probe":   {Probed: true},
	} {
		r := slow(m)
		require.Equal(t, []string{unenforced, missed, missed}, verdicts(r), why)
		require.Contains(t, r.enforcement(), why)
		require.True(t, r.missed(), "the ratio binds")
	}
}

func TestQuickBenchmarkPassesDespiteMissedSpeedRequirements(t *testing.T) {
	r := slow(machine{CopyRate: 400_000, Probed: true})
	r.Quick = true
	require.Equal(t, []string{"missed, not enforced", "missed, not enforced", "MISSED"}, verdicts(r))
	require.True(t, r.missed())
	r.Figures = r.Figures[:2]
	require.False(t, r.missed())
}

func TestMemoryPerRecordFigureIsNotLoweredByEvictedPayloads(t *testing.T) {
	b := &bench{report: new(report), stderr: io.Discard, o: options{far: 10_000_000}}
	b.reportFarMemory(
		footprint{resident: 300 << 20, far: 1_000_000, payload: 200 << 20},
		footprint{resident: 310 << 20, far: 9_000_000, payload: 130 << 20})
	f := b.report.Figures[0]
	require.InDelta(t, float64(80<<20)/8_000_000, f.Value, 0.001)
	require.Equal(t, "pass", f.verdict())

	b.reportFarMemory(footprint{}, footprint{})
	require.Equal(t, "MISSED", b.report.Figures[1].verdict(), "nothing went beyond the budget")
}

func TestLatenessGoalIsNotMetIfDueTimesAreTooSpreadOut(t *testing.T) {
	late := deliveries{{appended: 50}, {number: 1, appended: 60}}
	for span, verdict := range map[int]string{1500: "pass", 500: "pass, goal met"} {
		b := &bench{report: new(report), stderr: io.Discard, o: options{far: 2, span: time.Duration(span) * time.Second}}
		b.reportScattered(late, 1<<20)
		require.Equal(t, verdict, b.report.Figures[0].verdict(), "%d s", span)
		require.Equal(t, "0", b.report.Figures[2].Text)
	}
}
