package pending

import "slices"

// rankRange is a range in a listing's sort order, from after (exclusive) to last (inclusive). A nil bound means no limit.
type rankRange struct{ after, last *rank }

func (r rankRange) has(p *Partition, e entry) bool {
	return (r.after == nil || r.after.compare(p.rankOf(e)) < 0) && (r.last == nil || r.last.compare(p.rankOf(e)) >= 0)
}

func (p *Partition) rankOf(e entry) rank { return match{entry: e, p: p}.rank() }

// inOrder returns a copy of entries, sorted as in a listing.
func (p *Partition) inOrder(entries []entry) []entry {
	return slices.SortedStableFunc(slices.Values(entries), func(a, b entry) int { return p.rankOf(a).compare(p.rankOf(b)) })
}

// keepFirstHalf frees memory by dropping the second half of the matching records, in a listing's sort order. It ends the
// covered range (w.ranks) at the last record kept, so that the next read of the log finds the dropped records again.
func (w *matchSet) keepFirstHalf() {
	w.compact()
	if len(w.entries) < 2 {
		return
	}
	last := w.p.rankOf(w.p.inOrder(w.entries)[(len(w.entries)-1)/2])
	w.ranks.last = &last
	w.entries = slices.DeleteFunc(w.entries, func(e entry) bool { return !w.ranks.has(w.p, e) })
	w.live = len(w.entries)
	w.names.RemoveFunc(func(at int64) bool { return w.find(at) == nil })
	targets := w.targets
	w.targets = nil
	w.targetIDs = map[string]uint32{}
	for i, e := range w.entries {
		w.entries[i].target = w.targetID(targets[e.target])
	}
}
