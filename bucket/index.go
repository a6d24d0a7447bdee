package bucket

import (
	"math"
	"slices"

	"delay-scheduler/delay"
)

// Index holds the pending records of one partition by due time, in three tiers. The near tier has the earliest records, with
// their payloads. The far tier has later records whose payloads did not fit in memory. The paused tier has the records of lanes
// that cannot send, also without payloads. An Index is not for concurrent use.
type Index struct {
	near   nearTier
	far    farTier
	paused farTier // the records of lanes that cannot send; see Pause
}

// New returns an empty index.
func New() *Index {
	x := &Index{far: farTier{splitFrom: splitFrom}, paused: farTier{splitFrom: splitFrom}}
	x.Clear()
	return x
}

// Clear removes all records.
func (x *Index) Clear() {
	x.near = nearTier{seconds: make(map[int64]*second), runs: make(map[int64]*run)}
	x.far.clear()
	x.paused.clear()
}

// Len counts the records of all tiers.
func (x *Index) Len() int { return x.near.n + x.Far() }

// Far counts the records that are stored without payloads in the far and the paused tier.
func (x *Index) Far() int { return x.far.n + x.paused.n }

// Bytes returns the index's memory use, except what Cost counts for the records in the near tier. It uses running totals and
// does not visit the records.
func (x *Index) Bytes() int64 { return x.near.overhead() + x.far.bytes() + x.paused.bytes() }

// PayloadHorizon returns the point in due order from which the index keeps no payloads. That is the first key of the far tier,
// or Endless if that tier is empty.
func (x *Index) PayloadHorizon() Key { return x.far.min }

// Near reports whether a record with this key belongs in the near tier, where it would keep its payload.
func (x *Index) Near(k Key) bool { return x.far.n == 0 || k.Less(x.far.min) }

// FarDue returns the earliest due time in the far tier, whose records have no payload in memory.
func (x *Index) FarDue() (due int64, ok bool) {
	if x.far.n == 0 {
		return 0, false
	}
	return x.far.min.Due, true
}

// NextDue returns the earliest due time of any record that is not paused.
func (x *Index) NextDue() (due int64, ok bool) {
	if x.near.n == 0 {
		return x.FarDue()
	}
	return min(x.near.minKey().Due, x.far.min.Due), true
}

// Add inserts a record, and reports whether the index kept its payload, which it does if the record sorts before PayloadHorizon.
// e.Message may be nil. Records may come in any order and with any due time, and a popped record may be added again.
func (x *Index) Add(e Entry) (kept bool) {
	if !x.Near(e.Key()) {
		x.far.add(e.record(), x.far.min.Due)
		return false
	}
	x.near.add(e)
	return true
}

// Defer adds a record to the far tier, without its payload, even if the record sorts before PayloadHorizon. It returns false and
// adds nothing if a record with a payload (in the near tier) is due later, because those must all come first.
func (x *Index) Defer(e Entry) bool {
	k := e.Key()
	if !x.Near(k) {
		return !x.Add(e)
	}
	after := k.Due
	if x.near.n > 0 {
		if !x.near.allBefore(k) {
			return false
		}
		after = x.near.start()
	}
	x.far.add(e.record(), after)
	return true
}

// Evict frees memory by dropping payloads, latest due time first, until it has freed need bytes. The records stay in the index,
// in the far tier. It returns the bytes freed, as counted by Cost, and the number of records affected. It spares records due at
// or before the time beyond (epoch ms), and those due in a second that PopDue has begun to deliver.
//
// All records due in the same second are normally evicted together. If they hold much more than is still needed,
// as in a burst, only some are evicted: at least 1/32 of their bytes, so that scanning them is worth the time.
func (x *Index) Evict(need, beyond int64) (freed int64, n int) {
	return x.near.evict(need, beyond, &x.far)
}

// Sweep removes the records for which drop returns true, and returns the bytes freed, as counted by Cost. It skips the near
// tier's records in any second that PopDue has begun to deliver. It may move records in memory, so Fill can fail for a record
// that Promote returned before the call.
func (x *Index) Sweep(drop func(Entry) bool) (freed int64) {
	x.paused.sweep(drop)
	return x.sweepUnpaused(drop)
}

func (x *Index) sweepUnpaused(drop func(Entry) bool) (freed int64) {
	freed = x.near.sweep(drop)
	x.far.sweep(drop)
	return freed
}

// EachNear yields the records of the near tier, which keeps payloads, in no particular order. The index
// must not change meanwhile.
func (x *Index) EachNear(yield func(Entry) bool) { x.near.each(yield) }

// Entry is one pending record.
type Entry struct {
	Due     int64 // epoch ms
	Offset  int64
	Lane    uint32        // the caller's number for the record's target
	Message delay.Message // nil if the payload is not in memory and must be refetched
}

// Key returns the entry's due time and offset.
func (e *Entry) Key() Key { return Key{Due: e.Due, Offset: e.Offset} }

func (e *Entry) record() record { return record{due: e.Due, offset: e.Offset, lane: e.Lane} }

// Key is a record's position in due order: by due time, then by offset.
type Key struct {
	Due    int64 // epoch ms
	Offset int64
}

// Endless is a Key that sorts after the Key of every record.
var Endless = Key{Due: math.MaxInt64, Offset: math.MaxInt64}

// Less reports whether k comes before o.
func (k Key) Less(o Key) bool {
	return k.Due < o.Due || k.Due == o.Due && k.Offset < o.Offset
}

const (
	// presplitChunks limits the sorting that one PopDue does ahead of time, to this many chunks in each tier without payloads. A
	// chunk is a block of encoded records, and takes about 30 µs to sort.
	presplitChunks = 4
	// Promote sorts one more chunk of the far tier in advance for every presplitEvery records that it moves to the near tier.
	presplitEvery = 256
)

// PopDue removes up to limit records that are due at now, and appends them to dst in the order of (due, offset). A record's
// Message is nil if its payload is not in memory.
func (x *Index) PopDue(now int64, limit int, dst []Entry) []Entry {
	return x.pop(&x.far, &x.paused, now, limit, dst)
}

// PopUnpaused is like PopDue, but returns no paused records.
func (x *Index) PopUnpaused(now int64, limit int, dst []Entry) []Entry {
	return x.pop(&x.far, &farTier{min: Endless}, now, limit, dst)
}

// pop removes up to limit due records, in due order, from the near tier, f and g. f and g hold records without payloads: one is
// the far tier, and the other has the paused records or is empty.
func (x *Index) pop(f, g *farTier, now int64, limit int, dst []Entry) []Entry {
	if f.n == 0 || g.min.Less(f.min) {
		f, g = g, f
	}
	f.presplit(presplitChunks)
	g.presplit(presplitChunks)
	last := Key{Due: now, Offset: math.MaxInt64}
	if f.n > 0 && f.min.Due <= now {
		if dst, limit = x.near.pop(f.min, limit, dst); limit > 0 {
			dst, limit = x.popFar(f, g, now, limit, dst)
		}
	}
	dst, _ = x.near.pop(last, limit, dst)
	return dst
}

// popFar removes up to limit due records from f and g (the far and the paused tier, in either order), and appends them to dst in
// due order. It also pops the near tier's records that sort between them, and returns the unused part of limit. f's first record
// must be earlier than g's.
func (x *Index) popFar(f, g *farTier, now int64, limit int, dst []Entry) ([]Entry, int) {
	s := takeScratch()
	t := takeScratch()
	defer s.release()
	defer t.release()
	s.records = f.take(limit, now, s.records)
	slices.SortFunc(s.records, compareKeys)
	if len(s.records) == limit {
		now = s.records[limit-1].due // f alone has enough records, so take none from g that is due later than the last of them.
	}
	if g.n > 0 && g.min.Due <= now {
		t.records = g.take(limit, now, t.records)
		slices.SortFunc(t.records, compareKeys)
	}
	a := s.records
	b := t.records
	near := x.near.minKey()
	for limit > 0 && len(a)+len(b) > 0 {
		from := &a
		if len(a) == 0 || len(b) > 0 && b[0].key().Less(a[0].key()) {
			from = &b
		}
		if r := (*from)[0]; near.Less(r.key()) {
			dst, limit = x.near.pop(r.key(), limit, dst)
			near = x.near.minKey()
		} else {
			dst = append(dst, r.entry())
			limit--
			*from = (*from)[1:]
		}
	}
	f.untake(a)
	g.untake(b)
	return dst, limit
}

// Wanted is a record whose payload must be refetched from Kafka. Promote returns it, and Fill takes it with the payload.
type Wanted struct {
	Due    int64 // epoch ms
	Offset int64
	Lane   uint32

	pos uint32 // the record's position among those due in the same second
}

// Promote prepares up to n of the earliest records without payloads for refetching, by moving them from the far to the near
// tier. It takes none that is due after until, in epoch ms. It appends them to dst in offset order; pass each one's payload to
// Fill. PayloadHorizon rises to the first record that remains in the far tier.
func (x *Index) Promote(n int, until int64, dst []Wanted) []Wanted {
	if n <= 0 || x.far.n == 0 || x.far.min.Due > until {
		return dst
	}
	s := takeScratch()
	s.records = x.far.take(n, until, s.records)
	x.far.presplit(presplitChunks + len(s.records)/presplitEvery)
	sortOffsets(s.records)
	for _, r := range s.records {
		pos := x.near.add(r.entry())
		dst = append(dst, Wanted{Due: r.due, Offset: r.offset, Lane: r.lane, pos: uint32(pos)})
	}
	s.release()
	return dst
}

// maxMoved bounds the search for a record that has moved since Promote, which in a burst would cost more than another refetch.
const maxMoved = 1024

// Fill gives a refetched payload to a record that Promote returned. It returns false and does not keep m if the
// record already has a payload, or has been removed or moved far in the index since.
func (x *Index) Fill(w Wanted, m delay.Message) bool {
	if !x.Near(Key{Due: w.Due, Offset: w.Offset}) { // It was most likely evicted.
		return x.near.fill(w, m, 0)
	}
	return x.near.fill(w, m, maxMoved)
}

// Pause moves the records of the selected lanes to the paused tier, which keeps no payloads. It returns the bytes freed, as
// counted by Cost, and how many records lost a payload. It visits every record and may move it in memory, so Fill can fail for a
// record that Promote returned before the call.
//
// If PopDue has begun to deliver the records due in some second, Pause moves only records that are due after that
// second. A lane's unpaused records are therefore all due before its paused ones.
func (x *Index) Pause(lanes func(uint32) bool, now int64) (freed int64, evicted int) {
	lastDraining := x.near.lastDraining()
	freed = x.sweepUnpaused(func(e Entry) bool {
		if number, _ := split(e.Due); number <= lastDraining || !lanes(e.Lane) {
			return false
		}
		x.AddPaused(e, now)
		if len(e.Message) > 0 {
			evicted++
		}
		return true
	})
	return freed, evicted
}

// AddPaused adds a record to the paused tier, without its payload.
func (x *Index) AddPaused(e Entry, now int64) {
	x.paused.add(e.record(), now)
}

// Resume makes the paused records of the selected lanes eligible for refetching again, by moving them to the far tier. That can
// lower PayloadHorizon. Records that have payloads keep them, even if they now sort after it.
func (x *Index) Resume(lanes func(uint32) bool, now int64) {
	x.paused.sweep(func(e Entry) bool {
		resumed := lanes(e.Lane)
		if resumed {
			x.far.add(e.record(), now)
		}
		return resumed
	})
}

// Overlaps reports whether the tiers are out of order, as they may be after Resume: a record in the near tier is due in a later
// second than the first record of the far tier.
func (x *Index) Overlaps() bool {
	horizon, _ := split(x.far.min.Due)
	return x.near.n > 0 && x.near.numbers.max() > horizon
}

// Paused counts the records of the paused tier.
func (x *Index) Paused() int { return x.paused.n }

// PausedDue returns the earliest due time in the paused tier.
func (x *Index) PausedDue() (due int64, ok bool) { return x.paused.min.Due, x.paused.n > 0 }

// SamplePaused is like Sample, but reads only the paused tier. s.From and s.To need not be whole seconds.
func (x *Index) SamplePaused(s Sampler) (exact bool) { return (&Index{paused: x.paused}).Sample(s) }

// The sizes of data structures in bytes, for Index.Bytes.
const (
	secondBytes = 64
	blockBytes  = 56 // a block struct, without its arrays
	sliceBytes  = 24 // a slice's header
	runBytes    = 96
	placeBytes  = 16 // one value of the type place, which locates a record within its second

	tableSlots = 1024 // the slots in one table of a large Go map
	tableBytes = 48   // a Go map's table header and directory entries
)

// mapBytes estimates the memory of a Go map that has held at most peak elements, each of element bytes including
// the key. Go uses one control byte for each slot and fills seven slots of eight. The estimate adds 5% to peak,
// because a large map grows piece by piece and some pieces grow early.
func mapBytes(peak int, element int64) int64 {
	if peak == 0 {
		return 0
	}
	slots := int64(8)
	for slots*7 < int64(peak+peak/20)*8 && slots*7/8 < int64(peak) || slots == 8 && peak > 8 {
		slots *= 2
	}
	tables := max(1, slots/tableSlots)
	return 48 + tables*(tableBytes+allocatedWithPointers(int(slots/tables*(element+1))))
}
