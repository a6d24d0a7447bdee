package pendingstore

import "maps"

const (
	msPerHour = 3_600_000
	hourBytes = 40 // the size of a map element just after the map has grown
)

// hourCounts counts the entries of the index by the hour in which they are due. Counting them
// on request would mean reading the whole index. The zero value is empty.
type hourCounts struct {
	byHour map[int64]int // by hours since the epoch; hours without records have no entry
	peak   int           // the most entries that byHour has had

	// unsaved is a count not yet added to byHour[hour]. It saves a map update for consecutive records due in the same hour.
	hour    int64
	unsaved int
}

// add adds n to the count for a due time's hour. Times before 1970 round up an hour, which is harmless: they are overdue.
func (h *hourCounts) add(due int64, n int) {
	if hour := due / msPerHour; hour != h.hour {
		h.save()
		h.hour = hour
	}
	h.unsaved += n
}

func (h *hourCounts) save() {
	switch {
	case h.unsaved == 0:
		return
	case h.unsaved > 0:
		if h.byHour == nil {
			h.byHour = map[int64]int{}
		}
		h.byHour[h.hour] += h.unsaved
		h.peak = max(h.peak, len(h.byHour))
	case h.byHour[h.hour]+h.unsaved > 0:
		h.byHour[h.hour] += h.unsaved
	default:
		delete(h.byHour, h.hour)
		if len(h.byHour) < h.peak/4 { // A map never shrinks by itself.
			h.peak = len(h.byHour)
			h.byHour = maps.Collect(maps.All(h.byHour))
		}
	}
	h.unsaved = 0
}

func (h *hourCounts) counts() map[int64]int {
	h.save()
	return h.byHour
}

func (h *hourCounts) bytes() int64 { return int64(h.peak) * hourBytes }
