package bucket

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
