package pending

import (
	"cmp"
	"slices"
	"unique"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wall"
)

// route says where a record is forwarded.
type route struct {
	target    string // empty if it has none
	placement delay.Placement
	key       unique.Handle[string] // The records of a history share one copy.
	nullKey   bool
}

func routeOf(v *Record, rec *delay.Record, rules *delay.Rules) route {
	target := v.Target
	if v.Refused != "" { // An earlier configuration may have accepted the record.
		target = cmp.Or(string(delay.Find(rec.Headers, delay.HeaderTargetTopic)), delay.ReadLetter(rec).Born.Topic)
	}
	if !delay.ValidTopic(target) {
		return route{}
	}
	placement := rules.PartitionerFor(target).Place(target, rec.Headers)
	return route{target: target, placement: placement, key: unique.Make(string(rec.Key)), nullKey: rec.Key == nil}
}

// partition returns the partition that today's partitioner chooses, or -1 if it may choose any.
func (r route) partition(count int) int32 {
	if r.nullKey {
		return r.placement.Partition(nil, int32(count))
	}
	return r.placement.Partition([]byte(r.key.Value()), int32(count))
}

// delivery is the search for one record in its target, and its result. Times are in epoch ms.
type delivery struct {
	log             *targetLog
	route           route
	sourceTimestamp bool    // forward.timestamp is source
	likely          []int64 // the times at which the record is if it was not late
	possible        int64   // its earliest timestamp under this configuration
	anySettings     int64   // its earliest timestamp under any configuration

	at        delay.Position // where it was found
	timestamp int64

	// These fields describe a miss.
	hidden  string // why the search could not cover the time of sending
	read    string // otherwise, what was read
	expired string // set if the target has deleted records whose timestamps do not say when they were written
	// holdsOlder is true if the target has a record from before the time of sending. Otherwise it may have been recreated since.
	holdsOlder bool
}

// mayBeInTarget reports whether a record is worth a search.
func (k *keySearch) mayBeInTarget(r *keyRecord) bool {
	v := r.last()
	refusedThen := v.Refused != "" && r.deadLettered
	if !r.hasOutcome() || v.route.target == "" || refusedThen {
		return false
	}
	return r.status.state == StateDone || r.received || !k.notDue(r.entry, k.snap.basis.At)
}

func (k *keySearch) newDelivery(r *keyRecord, log *targetLog) *delivery {
	v := r.last()
	d := &delivery{log: log, route: v.route, sourceTimestamp: r.p.source.Rules.SourceTimestamp}
	margin := (k.config.Clock.MaxSkew + wall.Offset()).Milliseconds() // A broker may not follow the test clock.
	d.likely = []int64{max(v.Due.UnixMilli(), v.written)}
	d.possible = min(r.earliestSend(), k.snap.basis.At.UnixMilli()) - margin
	d.anySettings = min(d.possible, v.origin.Timestamp-margin)
	if d.sourceTimestamp {
		d.likely = append(d.likely, v.origin.Timestamp)
		d.possible = d.anySettings
	}
	return d
}

// earliestSend returns the time before which no version of a record can have been sent, in epoch ms.
func (r *keyRecord) earliestSend() int64 {
	earliest := slices.MinFunc(r.versions, func(a, b version) int { return a.Due.Compare(b.Due) }).Due.UnixMilli()
	if first := &r.versions[0]; first.appendTime {
		return max(earliest, first.origin.Timestamp)
	}
	return earliest
}

func (d *delivery) likelyTimes() []int64   { return d.likely }
func (d *delivery) possibleTimes() []int64 { return []int64{d.possible} }

// found reports whether the target has the record. d may be nil.
func (d *delivery) found() bool { return d != nil && !d.at.IsZero() }

// missed reports whether the record is not where this configuration would have put it. d may be nil.
func (d *delivery) missed() bool { return d != nil && d.read != "" }

// mayHaveExpired reports whether a record that was not found may be among the target's deleted ones, whenever it was sent.
// d may be nil.
func (d *delivery) mayHaveExpired() bool { return d != nil && d.expired != "" }

// qualify adds the result of a search without a hit to an event. d may be nil.
func (d *delivery) qualify(e Event) Event {
	if d == nil || d.found() {
		return e
	}
	e.unverified = cmp.Or(d.hidden, d.expired)
	if e.unverified == "" {
		return d.withMiss(e)
	}
	e.Verification = NotVerified
	e.Detail = join("; ", e.Detail, "not verified: "+e.unverified)
	return e
}

func (d *delivery) withMiss(e Event) Event {
	e.Verification = Missed
	e.Target = d.log.name
	e.Detail = join("; ", e.Detail, "not found in "+d.log.name+" ("+d.read+")")
	return e
}

// cancelExplainsMiss reports whether a record was cancelled or replaced before its due time, and the target proves
// that it never arrived.
// A record without a name is still sent if it is read before its cancel. So it must also be complete, and the target must be
// unable to have expired it.
func (r *keyRecord) cancelExplainsMiss() bool {
	if r.status.endedBy.IsZero() || !r.delivery.missed() || !r.delivery.holdsOlder {
		return false
	}
	timely := r.ender.written < r.entry.due && !r.entry.is(expiresEarly)
	neverArrived := r.entry.is(done) && !r.delivery.mayHaveExpired()
	return timely && (r.entry.is(named) || neverArrived)
}
