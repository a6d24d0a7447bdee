package bucket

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
