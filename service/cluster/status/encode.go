package status

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
)

// These constants limit the lengths of the lists in a report. Encode halves the limits until the report fits.
const (
	maxTargets      = figures.MaxTargets
	maxFailing      = 256 // for each of: targets with errors, open circuit breakers, paused targets, misspelt headers
	maxSameTroubles = 64  // the most health problems listed for one degraded reason
	// partitionsShrinkAt is how many times Encode halves an oversized report's other lists before it also halves the list of
	// partitions. That list is cut last, because readers show an omitted partition's state as unknown.
	partitionsShrinkAt = 6
)

// Encode returns a report as a record value of at most limit bytes, which must not exceed MaxReport.
func Encode(r *Report, limit int) ([]byte, error) {
	for shrink := range partitionsShrinkAt + 16 {
		var value bytes.Buffer
		lines := json.NewEncoder(&value)
		lines.SetEscapeHTML(false)
		if err := cmp.Or(lines.Encode(headOf(r)), lines.Encode(bodyOf(r, shrink))); err != nil {
			return nil, fmt.Errorf("encode the status report: %w", err)
		}
		if value.Len() <= limit {
			return value.Bytes(), nil
		}
	}
	return nil, fmt.Errorf("encode the status report: it exceeds %d bytes even without its lists", limit)
}

func headOf(r *Report) *head {
	h := &head{
		Version: formatVersion, Group: clean(r.Group, maxName), Process: clean(r.Process, maxName), Member: clean(r.Member, maxName),
		Generation: r.Generation, DLQOnly: r.DLQOnly, Stopped: r.Stopped, Total: periodRow(&r.Total),
	}
	for i := range r.Partitions {
		h.Pending += int64(r.Partitions[i].Pending)
	}
	return h
}

// first returns a copy of the first n items. If there are more, it notes in b.Truncated how many were left out.
func first[T any](b *body, what string, items []T, n int) []T {
	if len(items) > n {
		b.Truncated = append(b.Truncated, fmt.Sprintf("%d of %d %s", len(items)-n, len(items), what))
	}
	return slices.Clone(items[:min(len(items), n)])
}

// bodyOf converts r into the body of a status record, which is its second line. shrink is how many times the limits on list
// lengths are halved. The lists are copied, so that cleaning their text does not change r.
func bodyOf(r *Report, shrink int) *body {
	b := &body{
		Host: r.Host, Listen: r.Listen, Version: r.Version, Started: r.Started.UTC(), At: r.At.UTC(), Store: r.Store,
		Ready: r.Ready, NotReady: r.NotReady, NoSources: r.NoSources, Used: max(r.Used, 0), Budget: min(r.Budget, maxTotal), Recent: periodRow(&r.Recent),
		Limited: map[string]int{}, Partitioners: map[string]string{}, Pauses: map[string]pauseBody{}, Cache: r.Cache, Lowered: r.Lowered,
	}
	if r.DeadLetters != nil {
		b.DeadLetters = new(*r.DeadLetters)
	}
	b.Repeats = r.Repeats
	b.Repeats.Incomplete = slices.Clone(r.Repeats.Incomplete)
	b.addTroubles(r.Troubles, max(maxSameTroubles>>shrink, 1))
	b.addPartitions(first(b, "partitions", r.Partitions, maxPartitions>>max(shrink-partitionsShrinkAt, 0)))
	b.addForecast(r.Forecast, maxTargets>>shrink)
	failingFirst := func(a, b forward.LaneStatus) int { return min(len(b.Error), 1) - min(len(a.Error), 1) }
	b.Lanes = first(b, "targets with errors", slices.SortedStableFunc(slices.Values(r.Lanes), failingFirst), maxFailing>>shrink)
	b.Outages = first(b, "outages", r.Outages, maxFailing>>shrink)
	b.Retries = first(b, "topics with retries", r.Retries, maxTargets>>shrink)
	b.Schedules = first(b, "notes on schedules", r.Schedules, maxFailing>>shrink)
	b.Misspellings = first(b, "misspelt headers", r.Misspellings, maxFailing>>shrink)
	b.Intake = first(b, "sources with recent records", r.Intake, maxTargets>>shrink)
	b.Missing = first(b, "missing topics", r.Missing, maxFailing>>shrink)
	b.Tenants = r.Tenants.first(MaxTenants >> shrink)
	largestFirst := func(a, b string) int { return cmp.Or(r.Limited[b]-r.Limited[a], cmp.Compare(a, b)) }
	for _, target := range first(b, "paused or limited backlogs", slices.SortedFunc(maps.Keys(r.Limited), largestFirst), maxTargets>>shrink) {
		b.Limited[target] = r.Limited[target]
	}
	for _, target := range first(b, "pauses", slices.Sorted(maps.Keys(r.Pauses)), maxFailing>>shrink) {
		b.Pauses[target] = pauseBody{r.Pauses[target], r.Pauses[target].Except}
	}
	for _, target := range first(b, "targets' partitioners", slices.Sorted(maps.Keys(r.Partitioners)), maxTargets>>shrink) {
		b.Partitioners[target] = r.Partitioners[target]
	}
	b.cleanText()
	return b
}

// addTroubles adds the reasons why the process is degraded. It keeps at most limit entries for each reason, so that a frequent
// reason does not crowd out the others.
func (b *body) addTroubles(all []kafkaio.Trouble, limit int) {
	seen := map[string]int{}
	for _, t := range all {
		seen[t.Reason]++
		if seen[t.Reason] > limit {
			continue
		}
		b.Troubles = append(b.Troubles, t)
	}
	first(b, "degraded parts", all, len(b.Troubles))
}

func (b *body) addPartitions(all []Partition) {
	index := map[[3]string]int{}
	for i := range all {
		p := &all[i]
		key := [3]string{p.Topic, p.Phase, p.Progress}
		at, ok := index[key]
		if !ok {
			at = len(b.Partitions)
			index[key] = at
			b.Partitions = append(b.Partitions, partitionRows{Topic: p.Topic, Phase: p.Phase, Progress: p.Progress})
		}
		b.Partitions[at].Rows = append(b.Partitions[at].Rows, p.row())
	}
}

func (p *Partition) row() []int64 {
	row := [columns]int64{
		colNumber: int64(p.Partition), colPending: int64(p.Pending), colBytes: p.Bytes, colCommitted: p.Committed, colLogEnd: p.LogEnd,
		colMarginSeconds: int64(p.Margin / time.Second), colOverdue: int64(p.Overdue), colOverdueMillis: p.OverdueFor.Milliseconds(),
		colLimited: int64(p.Limited), colAtRisk: p.AtRisk, colRefused: int64(p.Refused),
		colRebuildPermille: int64(p.RebuildShare * 1000), colRebuildMillis: p.RebuildLeft.Milliseconds(), colRebuildRecords: p.RebuildRecords,
	}
	if p.MarginKnown {
		row[colFlags] |= flagMargin
	}
	if p.RecentlyDeleted {
		row[colFlags] |= flagRecentlyDeleted
	}
	if p.Rebuilding {
		row[colFlags] |= flagRebuilding
	}
	if h := p.Held; h != nil {
		row[colFlags] |= flagHeld
		row[colHeldRecords] = h.Records
		row[colHeldFrom] = h.From
		row[colHeldBelow] = h.Below
		row[colHeldDue] = h.Due
	}
	for i, bounds := range columnBounds {
		row[i] = min(max(row[i], bounds[0]), bounds[1])
	}
	return trimZeros(row[:])
}

// trimZeros returns a copy of row without the zeros at its end.
func trimZeros[T int | int64](row []T) []T {
	for len(row) > 0 && row[len(row)-1] == 0 {
		row = row[:len(row)-1]
	}
	return append([]T{}, row...)
}

func (b *body) addForecast(f *figures.Forecast, targets int) {
	if f == nil {
		return
	}
	b.Forecast = &forecastBody{At: f.At, Incomplete: f.Incomplete, Pending: max(f.Pending, 0), Due: f.Due, Estimated: f.TargetsEstimated || len(f.Targets) > targets}
	for i, r := range f.Ranges() {
		last := len(r.Counts) - 1
		b.Forecast.Ranges[i] = rangeBody{trimZeros(r.Counts[:last]), r.Counts[last], r.Counts[last] + max(r.Later, 0), r.Estimated}
	}
	backlogs := f.Targets
	if len(backlogs) > targets {
		backlogs = slices.SortedStableFunc(slices.Values(backlogs), func(a, b figures.Backlog) int { return cmp.Or(b.Waiting-a.Waiting, b.Pending-a.Pending) })
	}
	for _, t := range first(b, "targets", backlogs, targets) {
		b.Forecast.Targets = append(b.Forecast.Targets, backlogBody{t.Target, max(t.Pending, 0), max(t.Waiting, 0)})
	}
}
