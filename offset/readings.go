package offset

import (
	"slices"
	"sort"
)

// maxScopeChanges limits the changes of scope that a commit stores. Members that disagree about the setting add one
// each time a partition moves between them.
const maxScopeChanges = 16

// Readings says by offset how a partition's records are read: whether a delay-name is scoped to its record's key, and
// whether a null header counts as absent. A rebuild must read each record as its first reader did, or it would revive
// cancelled records and skip pending ones. So a change applies only from an offset, which commits store.
//
// The zero value scopes every name to the partition and treats every null header as absent. A Readings is immutable.
type Readings struct {
	writer  writerKind
	perKey  bool    // the scope from the last change on
	changes []int64 // the ascending offsets at which the scope alternates
	// pinnedEnd is the offset after the last record whose effect depends on these Readings. No change applies below it.
	pinnedEnd int64

	nullsFrom int64 // null headers are absent from this offset on; below it they are empty, as in release 0.2.0
	nullsEnd  int64 // the offset after the last record that had a null header which counted as absent
	nullsTime int64 // the latest timestamp of those records
}

// writerKind says what kind of commit a Readings comes from.
type writerKind uint8

const (
	noWriter      writerKind = iota // there was no usable commit
	oldWriter                       // release 0.2.0 or older, whose commits store no Readings
	currentWriter                   // a release that stores them
)

// Readings returns how an owner that takes over the set would read the partition, if it scopes names to keys as perKey
// says. logEnd is the log's end offset. The set may be nil.
func (s *Set) Readings(perKey bool, logEnd int64) Readings {
	if s == nil {
		return Readings{}.with(perKey, 0, 0, logEnd)
	}
	return s.storedReadings().with(perKey, s.Offset, s.Reached(), logEnd)
}

func (s *Set) storedReadings() Readings {
	if s.readings.writer == currentWriter {
		return s.readings
	}
	// An old release dead-letters a record with a null header at once, so its commit covers every one that it has judged.
	r := Readings{writer: oldWriter}
	if s.Reached() > s.Offset {
		r.nullsFrom = s.Reached()
	}
	return r
}

// with returns r with the given scope for the records that no owner has read. The commit from which r comes has the
// watermark low, and describes the offsets below reached.
func (r Readings) with(perKey bool, low, reached, logEnd int64) Readings {
	switch r.writer {
	case noWriter:
		return Readings{writer: currentWriter, perKey: perKey}
	case oldWriter: // Its commit lists no cancellations, so it may have applied any cancel in the log.
		r.writer, r.pinnedEnd = currentWriter, logEnd
	case currentWriter:
	}
	if r.perKey == perKey {
		return r
	}
	changed := r.forget(low).changedAt(max(r.pinnedEnd, reached))
	if len(changed.changes) > maxScopeChanges && !perKey { // Keep the scope that drops no record.
		return r
	}
	return changed
}

func (r Readings) changedAt(offset int64) Readings {
	if n := len(r.changes); n > 0 && r.changes[n-1] == offset {
		r.changes = r.changes[:n-1]
	} else {
		r.changes = append(slices.Clip(r.changes), offset)
	}
	r.perKey, r.pinnedEnd = !r.perKey, max(r.pinnedEnd, offset)
	return r
}

// forget makes room for another change, by removing the oldest range of the partition scope if it lies below the watermark.
// Carried copies of that range's records are then scoped to their keys.
func (r Readings) forget(low int64) Readings {
	n := 1
	if r.PerKey(-1) {
		n = 2
	}
	if len(r.changes) >= maxScopeChanges && r.changes[n-1] <= low {
		r.changes = r.changes[n:]
	}
	return r
}

// below returns the Readings that remain after the log is truncated at end. The latest scope applies to the reused offsets.
func (r Readings) below(end int64) Readings {
	if kept := r.changesUpTo(end); kept < len(r.changes) {
		perKey := r.perKey
		if r.perKey, r.changes = r.PerKey(end), r.changes[:kept]; r.perKey != perKey {
			r = r.changedAt(end)
		}
	}
	r.pinnedEnd, r.nullsFrom, r.nullsEnd = min(r.pinnedEnd, end), min(r.nullsFrom, end), min(r.nullsEnd, end)
	return r
}

func (r Readings) changesUpTo(offset int64) int {
	return sort.Search(len(r.changes), func(i int) bool { return r.changes[i] > offset })
}

// PerKey reports whether the name of the record at an offset is scoped to its key. For a copy, pass its first offset.
func (r Readings) PerKey(offset int64) bool {
	return r.perKey != ((len(r.changes)-r.changesUpTo(offset))%2 == 1)
}

// Scope returns the latest scope of names, and the offset from which it applies; 0 if it is the only scope.
func (r Readings) Scope() (perKey bool, from int64) {
	if n := len(r.changes); n > 0 {
		from = r.changes[n-1]
	}
	return r.perKey, from
}

// PinnedEnd returns the offset after the last record that is known to depend on the Readings.
func (r Readings) PinnedEnd() int64 { return r.pinnedEnd }

// NullsFrom returns the offset from which a null header counts as absent.
func (r Readings) NullsFrom() int64 { return r.nullsFrom }

// Known reports whether the scope of every offset is decided; see Tracker.ScopeNames.
func (r Readings) Known() bool { return r.writer == currentWriter }

// readings is a tracker's Readings, with what it needs to change them and to describe them for old releases.
type readings struct {
	Readings

	reached  int64   // how far the restored commit's writer had read
	restored listing // the restored commit's listing, for the offsets that are not read again yet
	assumed  []int64 // the offsets given to Assume, while a commit needs a listing
}

func (r *readings) restore(primary *Set, others int) {
	if primary != nil {
		*r = readings{Readings: primary.storedReadings(), reached: primary.Reached(), restored: primary.listing}
		r.restored.partial = r.restored.partial || others > 0
	}
}

// readsLike reports whether s, the memory of uncommitted completions, has read null headers as the committed set has.
// If not, its horizons could cover a pending record.
func (s *Set) readsLike(primary *Set) bool {
	return primary == nil || s.readings.nullsEnd <= primary.Offset ||
		max(s.readings.nullsFrom, primary.Offset) >= primary.storedReadings().nullsFrom
}

// ScopeNames sets the scope of names for the records that no owner has read, and makes commits store the Readings. Call it
// after Restore and before the first Read. If logEnd is negative and an old release wrote the restored commit, it does
// nothing, and must be called again with the log's end offset.
func (t *Tracker) ScopeNames(perKey bool, logEnd int64) {
	if r := &t.readings; r.writer != oldWriter || logEnd >= 0 {
		r.Readings = r.with(perKey, t.low, r.reached, logEnd)
	}
}

// Readings returns how the partition's records are to be read.
func (t *Tracker) Readings() Readings { return t.readings.Readings }

// PinReadings marks a record whose effect depends on the Readings, so that no later owner reads it differently.
func (t *Tracker) PinReadings(offset int64) {
	t.readings.pinnedEnd = max(t.readings.pinnedEnd, offset+1)
}

// MarkNull marks a record with a null header that counted as absent, which old releases read differently. Call it before
// the record's Read, Keep or Advance.
func (t *Tracker) MarkNull(offset, timestamp int64) {
	r := &t.readings
	r.nullsEnd, r.nullsTime = max(r.nullsEnd, offset+1), max(r.nullsTime, timestamp)
}
