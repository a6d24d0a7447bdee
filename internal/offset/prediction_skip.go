package offset

import (
	"cmp"
	"slices"
)

// AllowSkips sets whether commits may list new ranges of completed offsets for the next owner to skip. Allow that only if the
// next owner can detect a truncation. Otherwise it would skip new records that reuse those offsets.
func (t *Tracker) AllowSkips(allowed bool) { t.skips.allowed = allowed }

// maySkip reports whether a commit may list new offset ranges for the next owner to skip. That needs AllowSkips, and is ruled out:
//   - during a Hold on records of every due time, because the log will be read again from below the watermark;
//   - in a tracker that only merges sets (see ForMerging), because it does not know all cancelled records.
func (enc *predictionEncoder) maySkip() bool {
	h := enc.hold()
	holdsEverything := h != nil && h.Due == Everything
	return enc.skips.allowed && !enc.restored.merging && !holdsEverything
}

// chooseSkips returns the offset ranges that a commit tells the next owner to skip. limit is the commit metadata's size limit.
func (enc *predictionEncoder) chooseSkips(restored []span, limit int) []span {
	if !enc.maySkip() || enc.completed() < minSkip {
		return restored
	}
	return enc.skips.choose(&enc.window, restored, limit/charactersPerSkip)
}

// choose adds to chosen the longest ranges of completed offsets, for the next owner to skip. most limits the number of ranges.
func (k *skips) choose(w *window, chosen []span, most int) []span {
	if all := union(chosen, k.gapsWithEffects(w, most)); len(all) <= most {
		chosen = all
	}
	long := w.pending.longGaps(max(w.low, k.effectsEnd), w.next)
	slices.SortStableFunc(long, func(a, b span) int { return cmp.Compare(b.to-b.from, a.to-a.from) })
	for i := range long[:min(len(long), most)] {
		if all := union(chosen, long[i:i+1]); len(all) <= max(most, len(chosen)) {
			chosen = all
		}
	}
	return chosen
}

// gapsWithEffects chooses the offset ranges to skip in the part of the log that may contain cancels. It returns every run of
// completed offsets up to the last long run. The short runs are needed too: if a cancel were skipped and the record that it
// cancelled were read, that record would be sent.
func (k *skips) gapsWithEffects(w *window, most int) []span {
	var gaps []span
	worth := 0
	for g := range w.pending.gaps(w.low, w.next) {
		if g.from >= k.effectsEnd || len(gaps) == most {
			break
		}
		gaps = append(gaps, g)
		if g.to-g.from >= minSkip {
			worth = len(gaps)
		}
	}
	return gaps[:worth]
}
