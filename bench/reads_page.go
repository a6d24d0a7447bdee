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

// manualReads are the workloads that the manual shows, each with its round trip.
var manualReads = map[string]time.Duration{
	"fixed":   0,
	"500k":    networkRoundTrip,
	"pause":   networkRoundTrip,
	"overdue": networkRoundTrip,
	"named":   networkRoundTrip,
}

// readsTable returns a table row for each workload of the manual that has a result.
func (all results) readsTable() string {
	var table strings.Builder
	for _, w := range readsRows {
		roundTrip, shown := manualReads[w.id]
		if !shown {
			continue
		}
		w.roundTrip = roundTrip
		cached := w
		cached.cache = true
		sources := all.having(func(f figure) bool { return f.Measurement == w.name() || f.Measurement == cached.name() })
		if len(sources) == 0 {
			continue
		}
		fmt.Fprintf(&table, "| %s | %.0f min | %d MiB | %s | %s | %s |\n", w.title(), w.span.Minutes(), w.budget>>20,
			all.readsSummary(w.name()), all.readsSummary(cached.name()), sources.releaseNames())
	}
	return table.String()
}
