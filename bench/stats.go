package main

import (
	"cmp"
	"slices"
)

// number is what figures are made of.
type number interface{ ~int64 | ~float64 }

// median is the middle one, or the lower of the two in the middle: what is reported
// was measured.
func median[T number](values []T) T { return percentile(values, 50) }

// ratio is the median of the quotients of what was measured in turns. The machine's speed
// changes from minute to minute, and a pair had nearly the same.
func ratio(values, beside []float64) float64 {
	quotients := make([]float64, 0, len(values))
	for i, v := range values {
		quotients = append(quotients, v/beside[i])
	}
	return median(quotients)
}

// medianDifference is the median of the differences of what was measured in turns.
func medianDifference(values, beside []float64) float64 {
	differences := make([]float64, 0, len(values))
	for i, v := range values {
		differences = append(differences, v-beside[i])
	}
	return median(differences)
}

// percentile is the least value that p percent of all are not above, 0 of none.
func percentile[T number](values []T, p int) T {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	rank := (len(sorted)*p + 99) / 100
	return sorted[max(rank, 1)-1]
}

// spread is how values are distributed.
type spread[T cmp.Ordered] struct{ P50, P99, Max T }

func spreadOf[T number](values []T) spread[T] {
	return spread[T]{P50: percentile(values, 50), P99: percentile(values, 99), Max: percentile(values, 100)}
}

// per gives one field of each run.
func per[R any, T number](runs []R, field func(R) T) []T {
	var out []T
	for _, r := range runs {
		out = append(out, field(r))
	}
	return out
}

func sum[T number](values []T) (total T) {
	for _, v := range values {
		total += v
	}
	return total
}
