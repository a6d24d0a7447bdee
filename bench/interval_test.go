package main

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// The ranks and levels are those of the sign test, from the binomial distribution with p = 1/2.
func TestMedianIntervalHasRanksOfSignTest(t *testing.T) {
	for n, want := range map[int]interval{
		1:    {low: 1, high: 1, confidence: 0},
		2:    {low: 1, high: 2, confidence: 0.5},
		5:    {low: 1, high: 5, confidence: 0.9375},
		6:    {low: 1, high: 6, confidence: 0.96875},
		9:    {low: 2, high: 8, confidence: 0.9609},
		20:   {low: 6, high: 15, confidence: 0.9586},
		31:   {low: 10, high: 22, confidence: 0.9706},
		100:  {low: 40, high: 61, confidence: 0.9648},
		2000: {low: 956, high: 1045, confidence: 0.9534},
	} {
		descending := repeat(n, func(i int) float64 { return float64(n + 1 - i) })

		got := medianInterval(descending)

		require.Equal(t, []float64{want.low, want.high}, []float64{got.low, got.high}, "%d values", n)
		require.InDelta(t, want.confidence, got.confidence, 0.0001, "%d values", n)
	}
}

func TestMedianIntervalCoversTrueMedianAsOftenAsItSays(t *testing.T) {
	const trials = 4000
	random := rand.New(rand.NewPCG(1, 2))
	skewed := func(int) float64 { return random.ExpFloat64() / math.Ln2 } // Its median is 1.
	for _, n := range []int{3, 5, 12, 31} {
		intervals := repeat(trials, func(int) interval { return medianInterval(repeat(n, skewed)) })
		stated := intervals[0].confidence

		covering := slices.DeleteFunc(intervals, func(i interval) bool { return !i.includes(1) })

		require.InDelta(t, stated, float64(len(covering))/trials, 0.02, "%d values", n)
	}
}

func TestRatioIsAboutEqualIfItsIntervalIncludesOne(t *testing.T) {
	for want, runs := range map[string][]float64{
		"about equal (ratio 1.24, 93% interval 0.58 to 1.40, 5 pairs)": {58, 111, 140, 124, 125},
		"about equal (ratio 1.20, 95% interval 1.00 to 1.50, 6 pairs)": {100, 110, 120, 130, 140, 150},
		"1.30 times as high (95% interval 1.05 to 1.60, 9 pairs)":      {50, 105, 110, 120, 130, 140, 150, 160, 900},
		"0.020 times as high (75% interval 0.010 to 0.030, 3 pairs)":   {1, 2, 3},
		"0.50 times as high (one pair)":                                {50},
	} {
		f := ratioFigure("x", perSecond, runs, slices.Repeat([]float64{100}, len(runs)))
		require.Equal(t, want, f.comparison())
	}
}

func TestReportShowsIntervalOnlyForRatios(t *testing.T) {
	runs := []float64{90, 220, 360}
	baseline := []float64{100, 200, 300}

	require.Equal(t, "about equal: 1.10 (220/s against 200/s); 75% interval 0.90 to 1.20, 3 pairs", ratioFigure("x", perSecond, runs, baseline).shown())
	require.Equal(t, "20/s (220/s against 200/s)", differenceFigure("x", perSecond, runs, baseline).shown())
}
