package main

import "slices"

type number interface{ ~int | ~int64 | ~float64 }

// median returns the middle value, or the lower of the two middle ones, so that a reported value is
// always a measured one.
func median[T number](values []T) T { return percentile(values, 50) }

// ratio returns the median of values[i] / baseline[i]. Pairing the runs cancels out the machine's speed, which
// changes from minute to minute but little within a pair.
func ratio(values, baseline []float64) float64 { return median(ratios(values, baseline)) }

func ratios(values, baseline []float64) []float64 {
	return repeat(len(values), func(n int) float64 { return values[n-1] / baseline[n-1] })
}

func medianDifference(values, baseline []float64) float64 {
	return median(repeat(len(values), func(n int) float64 { return values[n-1] - baseline[n-1] }))
}

// percentile returns the nearest-rank percentile, or 0 if there are no values.
func percentile[T number](values []T, p int) T {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	rank := (len(sorted)*p + 99) / 100
	return sorted[max(rank, 1)-1]
}

// interpolated returns a percentile of durations that were rounded down to whole milliseconds. It
// treats equal values as spread evenly over their millisecond, so its error is below 1 ms.
func interpolated(ms []int64, p float64) float64 {
	if len(ms) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(ms))
	rank := float64(len(sorted)) * p / 100
	v := sorted[min(int(rank), len(sorted)-1)]
	below, _ := slices.BinarySearch(sorted, v)
	upTo, _ := slices.BinarySearch(sorted, v+1)
	return float64(v) + (rank-float64(below))/float64(upTo-below)
}

type spread struct{ P50, P99, Max float64 }

func spreadOf[T number](values []T) spread {
	sorted := slices.Sorted(slices.Values(values)) // Sort once, so that the sorts in percentile are fast.
	return spread{P50: float64(percentile(sorted, 50)), P99: float64(percentile(sorted, 99)), Max: float64(percentile(sorted, 100))}
}

func per[R, T any](runs []R, value func(R) T) []T {
	out := make([]T, len(runs))
	for i, r := range runs {
		out[i] = value(r)
	}
	return out
}

func sum[T number](values []T) (total T) {
	for _, v := range values {
		total += v
	}
	return total
}
