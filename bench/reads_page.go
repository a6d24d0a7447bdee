package main

import (
	"fmt"
	"strings"
	"time"
)

// readsSummary describes the result of a reads measurement, or returns "" if it has none.
func (all results) readsSummary(measurement string) string {
	var parts []string
	for _, f := range all.figures() {
		switch {
		case f.Measurement != measurement:
		case strings.HasSuffix(f.Name, "refetched / delivered"):
			parts = append(parts, fmt.Sprintf("%.1f times", f.Value))
		case strings.HasSuffix(f.Name, "deliver / plain copy"):
			parts = append(parts, fmt.Sprintf("(as long as %.1f plain copies)", f.Value))
		case strings.HasSuffix(f.Name, "p99 lateness"):
			parts = append(parts, fmt.Sprintf("(p99 lateness %s ms)", withCommas(int(f.Value))))
		}
	}
	return strings.Join(parts, " ")
}

// readsTable returns a table row for each workload and round trip that has a result.
func (all results) readsTable() string {
	var table strings.Builder
	for _, w := range readsRows {
		for _, roundTrip := range []time.Duration{0, networkRoundTrip} {
			w.roundTrip = roundTrip
			w.cache = true
			with := all.readsSummary(w.name())
			w.cache = false
			if without := all.readsSummary(w.name()); without+with != "" {
				fmt.Fprintf(&table, "| %s | %s min | %d MiB | %s | %s |\n", w.title(), withCommas(int(w.span.Minutes())), w.budget>>20, without, with)
			}
		}
	}
	return table.String()
}
