package main

import (
	"fmt"
	"math"
	"slices"
)

// wantedConfidence is the level of the intervals. Six pairs are the fewest that reach it.
const wantedConfidence = 0.95

// interval is a range that contains a true value with the probability confidence.
type interval struct{ low, high, confidence float64 }

func (i interval) includes(v float64) bool { return i.low <= v && v <= i.high }

// medianInterval returns the narrowest interval between the k-th smallest and the k-th largest value that contains the true median
// with wantedConfidence. With too few values for that, it returns their range and its lower confidence.
//
// This is the sign test's interval. It assumes independent values but no distribution, so a disturbed run cannot distort it.
func medianInterval(values []float64) interval {
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	var narrowest interval
	missed := 0.0
	for dropped := 0; 2*dropped < n; dropped++ {
		// The interval misses the median if no more than the dropped values are on one side of it.
		missed += 2 * chanceOfHeads(dropped, n)
		if dropped > 0 && 1-missed < wantedConfidence {
			break
		}
		narrowest = interval{low: sorted[dropped], high: sorted[n-1-dropped], confidence: 1 - missed}
	}
	return narrowest
}

// chanceOfHeads returns the probability of exactly k heads in n tosses of a fair coin.
func chanceOfHeads(k, n int) float64 {
	chance := 1.0
	halvings := n
	for i := range k {
		fraction, exponent := math.Frexp(chance * float64(n-i) / float64(i+1)) // The binomial coefficient alone can overflow.
		chance = fraction
		halvings -= exponent
	}
	return math.Ldexp(chance, -halvings)
}

// ratioInterval returns the confidence interval of a figure made by ratioFigure.
func (f figure) ratioInterval() interval { return medianInterval(ratios(f.Runs, f.Baseline)) }

// aboutEqual reports whether the pairs of a ratio leave open which side is larger.
func (f figure) aboutEqual() bool { return len(f.Runs) > 1 && f.ratioInterval().includes(1) }

// intervalText describes the interval of a ratio, such as "95% interval 0.85 to 0.97, 21 pairs".
func (f figure) intervalText() string {
	if len(f.Runs) == 1 {
		return "one pair"
	}
	i := f.ratioInterval()
	level := math.Floor(100 * min(i.confidence, wantedConfidence))
	return fmt.Sprintf("%.0f%% interval %s to %s, %d pairs", level, formatQuotient(i.low), formatQuotient(i.high), len(f.Runs))
}

// comparison words a ratio for a sentence.
func (f figure) comparison() string {
	if f.aboutEqual() {
		return fmt.Sprintf("about equal (ratio %s, %s)", formatQuotient(f.Value), f.intervalText())
	}
	return fmt.Sprintf("%s times as high (%s)", formatQuotient(f.Value), f.intervalText())
}

// shown returns the figure's value for a table, with the interval if it is a ratio.
func (f figure) shown() string {
	if !f.Ratio {
		return f.Text
	}
	text := f.Text + "; " + f.intervalText()
	if f.aboutEqual() {
		return "about equal: " + text
	}
	return text
}
