package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/pending"
)

const (
	// TargetBytes is how much a history reads of all targets together, uncompressed. The last fetch may exceed it.
	TargetBytes = 256 << 20
	// offsetBytes is counted for each offset besides its payload, so that the limit also holds for empty and aborted records.
	offsetBytes = 32
	// lookBack is how many offsets before a time are read too, because the clocks of a topic's producers differ.
	lookBack = 64
	toTheEnd = math.MaxInt64
	// reportEvery is how often the search of the targets reports how much it has read.
	reportEvery = 100 * time.Millisecond
)

// searchStep is a part of a target, relative to where a record is expected.
type searchStep struct {
	allPartitions bool                    // otherwise only those of delivery.routes
	since         func(*delivery) []int64 // the times at which reading begins, in epoch ms
	offsets       int64                   // how many are read from there
}

// searchSteps go from the likeliest place to the least likely. Each is taken for all records before the next, so that one missing
// record does not use up the limit of the others.
var searchSteps = []searchStep{
	{since: (*delivery).likelyTimes, offsets: 256},
	{since: (*delivery).likelyTimes, offsets: 8192},
	{since: (*delivery).likelyTimes, offsets: 256, allPartitions: true},
	{since: (*delivery).possibleTimes, offsets: toTheEnd},
	{since: (*delivery).possibleTimes, offsets: toTheEnd, allPartitions: true},
	{since: func(d *delivery) []int64 { return []int64{d.anySettings} }, offsets: toTheEnd, allPartitions: true},
}

// targetLog is a target, and what a history has read of it.
type targetLog struct {
	name       string
	partitions []*targetPartition
	wanted     map[string]*delivery // the records that were not found yet, by delay-id
	starts     map[int64][]int64    // by time, the first offset of each partition that is not older

	err        error          // why the rest cannot be read
	hidden     delay.Position // where an open transaction begins
	cleanup    string         // cleanup.policy; empty if it cannot be read
	appendTime bool           // message.timestamp.type is known to be LogAppendTime
}

type targetPartition struct {
	*pending.Range

	unread []kafkaio.Range // ascending
}

// targetSearch looks for the delay-ids of a key's records in their targets.
type targetSearch struct {
	*search

	bytesLeft int64
	reported  time.Time
}

// searchTargets sets the field delivery of each record that may have been sent.
func (k *search) searchTargets(ctx context.Context) {
	logs := map[string]*targetLog{}
	deadline := time.Now().Add(transactionWait)
	var all []*delivery
	for _, r := range slices.Backward(k.records) { // The newest matter most.
		if !k.mayBeInTarget(r) {
			continue
		}
		name := r.last().Route.Target
		if logs[name] == nil {
			logs[name] = &targetLog{name: name, wanted: map[string]*delivery{}, starts: map[int64][]int64{}}
			logs[name].err = k.describeTarget(ctx, logs[name], deadline)
		}
		wanted := logs[name].wanted
		id := r.last().DelayID
		if wanted[id] == nil { // Mirrored copies of a record share its delay-id.
			wanted[id] = k.newDelivery(r, logs[name])
			all = append(all, wanted[id])
		}
		r.delivery = wanted[id]
	}
	s := &targetSearch{search: k, bytesLeft: k.query.targetBytes, reported: time.Now()}
	for _, step := range searchSteps {
		for _, d := range all {
			s.take(ctx, step, d)
		}
	}
	for _, d := range all {
		s.judgeMiss(ctx, d)
	}
}

func (k *search) describeTarget(ctx context.Context, t *targetLog, deadline time.Time) error {
	states, err := k.Admin.DescribeTopics(ctx, t.name)
	if err != nil {
		return err
	}
	if err := states[t.name].Err; err != nil {
		return err
	}
	bounds, hidden, err := k.StableBounds(ctx, t.name, time.Until(deadline))
	if err != nil {
		return err
	}
	t.hidden = hidden
	for _, n := range slices.Sorted(maps.Keys(bounds)) {
		p := k.NewRange(t.name, states[t.name].ID, n, bounds[n])
		t.partitions = append(t.partitions, &targetPartition{Range: p, unread: []kafkaio.Range{{From: p.Bounds.Start, Below: p.Bounds.Stable}}})
	}
	configs, _ := k.Admin.AllTopicConfigs(ctx, t.name) // A miss says so if the settings are unknown.
	t.cleanup = configs[t.name]["cleanup.policy"].Value
	t.appendTime = configs[t.name]["message.timestamp.type"].Value == "LogAppendTime"
	return nil
}

func (s *targetSearch) goesOn(d *delivery) bool {
	return !d.found() && d.log.err == nil && s.bytesLeft > 0
}

// take reads one step's part of a record's target, except for what was read before.
func (s *targetSearch) take(ctx context.Context, step searchStep, d *delivery) {
	for _, since := range step.since(d) {
		if !s.goesOn(d) || d.log.unreadOffsets() == 0 {
			return
		}
		starts := s.startsAt(ctx, d.log, since)
		for _, route := range d.routes {
			likely := route.Partition(len(d.log.partitions))
			for i, start := range starts {
				p := d.log.partitions[i]
				isLikely := likely < 0 || p.Partition == likely
				if step.allPartitions || isLikely {
					s.readRange(ctx, d, p, start-lookBack, start+min(step.offsets, p.Bounds.Stable-start))
				}
			}
		}
	}
}

// startsAt returns the first offset of each partition that has a timestamp from since on. If that fails, it sets t.err.
func (s *targetSearch) startsAt(ctx context.Context, t *targetLog, since int64) []int64 {
	if starts, known := t.starts[since]; known || t.err != nil {
		return starts
	}
	bounds, why, err := s.Admin.BoundsSince(ctx, knownTime(since), t.name)
	t.err = errors.Join(err, why[t.name])
	if t.err != nil {
		return nil
	}
	for _, p := range t.partitions {
		t.starts[since] = append(t.starts[since], min(bounds[t.name][p.Partition].Start, p.Bounds.Stable))
	}
	return t.starts[since]
}

// readRange looks for all wanted records in the unread offsets of [from, below), until it finds that of d.
func (s *targetSearch) readRange(ctx context.Context, d *delivery, p *targetPartition, from, below int64) {
	for _, r := range p.unreadIn(from, below) {
		if !s.goesOn(d) {
			return
		}
		at := r.From
		d.log.err = p.Fetch(ctx, r, func(records []delay.Record, next int64) bool {
			for i := range records {
				d.log.examine(&records[i])
				s.bytesLeft -= payloadBytes(&records[i])
			}
			s.topics[p.Topic] = true
			s.count(next-at, r.Below-next)
			at = next
			return s.goesOn(d)
		})
		p.unread = slices.Concat(p.unreadIn(0, r.From), p.unreadIn(at, p.Bounds.Stable))
	}
}

func (s *targetSearch) count(read, ahead int64) {
	s.bytesLeft -= read * offsetBytes
	s.finished += read
	if s.onRead != nil && time.Since(s.reported) >= reportEvery {
		s.reported = time.Now()
		s.onRead(s.finished, s.finished+ahead)
	}
}

func payloadBytes(rec *delay.Record) int64 {
	return int64(len(rec.Key) + len(rec.Value) + delay.HeaderBytes(rec.Headers))
}

func (t *targetLog) examine(rec *delay.Record) {
	id := delay.Find(rec.Headers, delay.HeaderDelayID)
	if d := t.wanted[string(id)]; d != nil {
		d.at = delay.Position{Topic: t.name, Partition: rec.Partition, Offset: rec.Offset}
		d.timestamp = rec.Timestamp
		delete(t.wanted, string(id))
	}
}

func (p *targetPartition) unreadIn(from, below int64) (ranges []kafkaio.Range) {
	for _, r := range p.unread {
		r.From = max(r.From, from)
		r.Below = min(r.Below, below)
		if r.From < r.Below {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

func (p *targetPartition) hasDeleted() bool { return p.Bounds.Start > 0 }

func (p *targetPartition) deletedText() string {
	return fmt.Sprintf("it may have expired: Kafka has deleted %s below %d", p, p.Bounds.Start)
}

func (t *targetLog) unreadOffsets() (n int64) {
	for _, p := range t.partitions {
		for _, r := range p.unread {
			n += r.Below - r.From
		}
	}
	return n
}

// judgeMiss decides what it means that a record was not found.
func (s *targetSearch) judgeMiss(ctx context.Context, d *delivery) {
	if d.found() {
		return
	}
	d.hidden = s.whyHidden(ctx, d)
	deleted := slices.IndexFunc(d.log.partitions, (*targetPartition).hasDeleted)
	searchedCreateTime := d.log.err == nil && !d.log.appendTime
	if searchedCreateTime && deleted >= 0 {
		d.expired = d.log.partitions[deleted].deletedText()
	}
	if d.hidden != "" {
		return
	}
	d.read = "read all of it"
	if d.log.unreadOffsets() > 0 {
		d.read = "read every partition from " + utc(knownTime(d.possible)) + " on"
	}
	if d.log.cleanup == "" {
		d.read += ", but not its cleanup.policy"
	}
	d.holdsOlder = s.holdsOlder(ctx, d)
	if !d.holdsOlder {
		d.read += "; it holds no older record that rules out its recreation"
	}
}

// holdsOlder reports whether a record's target still has one that was written before it can have been sent.
func (s *targetSearch) holdsOlder(ctx context.Context, d *delivery) bool {
	if d.sourceTimestamp && !d.log.appendTime { // The scheduler itself writes old timestamps there.
		return false
	}
	for i, start := range s.startsAt(ctx, d.log, d.possible) {
		if start > d.log.partitions[i].Bounds.Start {
			return true
		}
	}
	return false
}

// whyHidden returns why the search may have missed a record that this configuration sent, or "".
func (s *targetSearch) whyHidden(ctx context.Context, d *delivery) string {
	t := d.log
	var starts []int64
	hasDeleted := slices.ContainsFunc(t.partitions, (*targetPartition).hasDeleted)
	if hasDeleted || t.unreadOffsets() > 0 {
		starts = s.startsAt(ctx, t, d.possible)
	}
	switch {
	case connection.IsForbidden(t.err):
		return "the ACLs forbid reading " + t.name + ": grant Read on it"
	case errors.Is(t.err, connection.ErrUnknownTopic):
		return t.name + " does not exist"
	case t.err != nil:
		return fmt.Sprintf("%s could not be read: %v", t.name, t.err)
	case strings.Contains(t.cleanup, "compact"):
		return t.name + " is compacted"
	case !t.hidden.IsZero():
		return "an open transaction hides the records from " + t.hidden.String() + " on"
	}
	for i, start := range starts {
		p := t.partitions[i]
		// An older record suggests that the deleted ones were older too. Only LogAppendTime proves it (see delivery.expired).
		deletedEarlier := start > p.Bounds.Start && !d.sourceTimestamp
		if p.hasDeleted() && !deletedEarlier {
			return p.deletedText()
		}
		if len(p.unreadIn(start, p.Bounds.Stable)) > 0 {
			return fmt.Sprintf("%s is too long: the search ended at its limit of %d MiB", t.name, s.query.targetBytes>>20)
		}
	}
	return ""
}

// delivery is the search for one record in its target, and its result. Times are in epoch ms.
type delivery struct {
	log             *targetLog
	routes          []pending.Route // those that forward.partitioner may choose, the likeliest first
	sourceTimestamp bool            // forward.timestamp is source
	likely          []int64         // the times at which the record is if it was not late
	possible        int64           // its earliest timestamp under this configuration
	anySettings     int64           // its earliest timestamp under any configuration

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
func (k *search) mayBeInTarget(r *keyRecord) bool {
	v := r.last()
	refusedThen := v.Refused != "" && r.deadLettered
	if !r.hasOutcome() || v.Route.Target == "" || refusedThen {
		return false
	}
	return r.State == pending.StateDone || r.received || !r.NotDue
}

func (k *search) newDelivery(r *keyRecord, log *targetLog) *delivery {
	v := r.last()
	d := &delivery{log: log, routes: []pending.Route{v.Route}, sourceTimestamp: r.in.Source.Rules.SourceTimestamp}
	if setup.DetectsPartitioners(k.Config) {
		d.routes = append(d.routes, v.Route.By(delay.CRC32), v.Route.By(delay.FNV1a))
	}
	margin := (k.Config.Clock.MaxSkew + wall.Offset()).Milliseconds() // A broker may not follow the test clock.
	d.likely = []int64{max(v.Due.UnixMilli(), v.Written)}
	d.possible = min(r.earliestSend(), k.basis.At.UnixMilli()) - margin
	d.anySettings = min(d.possible, v.Origin.Timestamp-margin)
	if d.sourceTimestamp {
		d.likely = append(d.likely, v.Origin.Timestamp)
		d.possible = d.anySettings
	}
	return d
}

// earliestSend returns the time before which no version of a record can have been sent, in epoch ms.
func (r *keyRecord) earliestSend() int64 {
	earliest := slices.MinFunc(r.Versions, func(a, b pending.Version) int { return a.Due.Compare(b.Due) }).Due.UnixMilli()
	if first := &r.Versions[0]; first.AppendTime {
		return max(earliest, first.Origin.Timestamp)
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
	if r.Ender.Position.IsZero() || !r.delivery.missed() || !r.delivery.holdsOlder {
		return false
	}
	neverArrived := r.Complete && !r.delivery.mayHaveExpired()
	return r.Ender.Timely && (r.Named || neverArrived)
}
