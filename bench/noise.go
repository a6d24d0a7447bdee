package main

import "math"

// The bounds of the slowdown factor that is tolerated as measurement noise. A slowdown below leastNoise never counts as a
// regression, and one above mostNoise always does.
const leastNoise, mostNoise = 1.05, 1.3

// studentT has the 99th percentiles of Student's t distribution, from one degree of freedom on.
var studentT = [...]float64{31.82, 6.96, 4.54, 3.75, 3.36, 3.14, 3.00, 2.90, 2.82, 2.76}

// pairedRatio returns the geometric mean of values[i] / beside[i], which are paired measurements of two builds. The second result
// is the value that this mean exceeds by chance in 1% of comparisons, if the builds are equally fast.
func pairedRatio(values, beside []float64) (mean, noise float64) {
	n, logs := float64(len(values)), make([]float64, len(values))
	for i, v := range values {
		logs[i] = math.Log(v / beside[i])
	}
	mean = sum(logs) / n
	if len(logs) < 2 {
		return math.Exp(mean), math.Inf(1)
	}
	squares := sum(per(logs, func(v float64) float64 { return (v - mean) * (v - mean) }))
	t := studentT[min(len(logs)-1, len(studentT))-1]
	return math.Exp(mean), math.Exp(t * math.Sqrt(squares/(n-1)/n))
}

// meanRatioFigure returns a figure whose value is the geometric mean of runs[i] / baseline[i].
func meanRatioFigure(name string, u unit, runs, baseline []float64) figure {
	mean, _ := pairedRatio(runs, baseline)
	return quotientFigure(name, mean).against(u, runs, baseline)
}

// withinNoise returns a report row that requires runs to be no worse than baseline, apart from the measured noise.
func withinNoise(g goal, name string, u unit, runs, baseline []float64) figure {
	_, noise := pairedRatio(runs, baseline)
	if g.must, g.aim = min(max(noise, leastNoise), mostNoise), 1; g.atLeast {
		g.must = 1 / g.must
	}
	f := g.judged(meanRatioFigure(name, u, runs, baseline))
	f.Must += " (noise)"
	return f
}
