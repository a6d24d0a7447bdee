package pending

import (
	"cmp"
	"hash/maphash"
	"slices"

	"delay-scheduler/delay"
)

// targetCost is how many entries the longest target name counts as.
const targetCost = 8

type flags uint16

const (
	named      flags = 1 << iota
	refused          // it goes to the DLQ at once; its due time is its timestamp
	otherRules       // the scheduler may find another due time
	held
	done
	dropped // by a decision about a hold
	ended   // by a later record
	isCancel
	isControl

	notPending = done | dropped | ended | isCancel | isControl
)

// entry is what a scan keeps of a record.
type entry struct {
	offset int64
	due    int64
	since  int64  // its timestamp, or its first failure
	target uint32 // index into window.targets
	flags  flags
}

func (e entry) is(f flags) bool { return e.flags&f != 0 }

// ending is the first record that cancelled or replaced an entry.
type ending struct {
	offset, timestamp int64
	kind              delay.EffectKind
	appendTime        bool
	index             int // of the entry among a control record's offsets
}

// nameHash has 128 bits and random seeds, so no producer can make two names collide.
type nameHash [2]uint64

var seeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func hashOf(name []byte) nameHash {
	return nameHash{maphash.Bytes(seeds[0], name), maphash.Bytes(seeds[1], name)}
}

// window holds the matching records of a range of offsets, and applies later records to them.
type window struct {
	p       *Partition
	entries []entry // ascending
	live    int     // entries that have not ended
	names   map[nameHash]int64
	// endings is nil while ended entries may be forgotten.
	endings map[int64]ending

	targets   []string
	targetIDs map[string]uint32

	upTo int64 // the end of the range
	next int64 // the records below it were applied
}

func newWindow(p *Partition) *window {
	return &window{p: p, names: map[nameHash]int64{}, targetIDs: map[string]uint32{}}
}

// makeRoom reports whether another entry fits.
func (w *window) makeRoom(capacity int) bool {
	if n := len(w.entries); n >= min(capacity, cap(w.entries)) && n-w.live > n/4 {
		w.compact()
	}
	return len(w.entries) < capacity && len(w.names) < capacity && len(w.targets)*targetCost < capacity
}

func (w *window) compact() {
	if w.endings == nil {
		w.entries = slices.DeleteFunc(w.entries, func(e entry) bool { return e.is(ended) })
	}
}

func (w *window) add(e entry, target string, name []byte) {
	id, known := w.targetIDs[target]
	if !known {
		id = uint32(len(w.targets))
		w.targets, w.targetIDs[target] = append(w.targets, target), id
	}
	e.target = id
	w.entries = append(w.entries, e)
	w.live++
	if e.is(named) {
		w.names[hashOf(name)] = e.offset
	}
}

func (w *window) find(at int64) *entry {
	i, found := slices.BinarySearchFunc(w.entries, at, func(e entry, at int64) int { return cmp.Compare(e.offset, at) })
	if !found {
		return nil
	}
	return &w.entries[i]
}

// apply ends the entries that a record cancels or replaces.
func (w *window) apply(rec *delay.Record, effect delay.Effect) {
	by := ending{offset: rec.Offset, timestamp: rec.Timestamp, kind: effect.Kind, appendTime: rec.AppendTime}
	switch {
	case w.live == 0:
	case effect.Kind == delay.Controls:
		for i, at := range w.p.control(rec) {
			by.index = i
			w.end(at, by)
		}
	case effect.Kind != delay.NoEffect && len(w.names) > 0:
		hash := hashOf(effect.Name)
		if at, found := w.names[hash]; found {
			delete(w.names, hash)
			w.end(at, by)
		}
	}
}

func (w *window) end(at int64, by ending) {
	e := w.find(at)
	if e == nil || e.is(ended) {
		return
	}
	e.flags |= ended
	w.live--
	if w.endings != nil {
		w.endings[at] = by
	}
}
