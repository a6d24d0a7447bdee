package pending

import (
	"cmp"
	"context"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/service/cluster/sourcelog"
)

// maxDelayID is more than the length of any delay-id. A longer header is not kept.
const maxDelayID = 320

// version is a record as its producer wrote it, or a copy of it. It has no payload.
type version struct {
	Record

	origin     sourcelog.Origin
	route      route
	verdict    verdict
	of         int64 // for a copy, the offset of its predecessor
	written    int64 // epoch ms
	appendTime bool
	changesDue bool
	isRun      bool
	listed     bool         // a control record lists its offset
	change     audit.Entry  // the last change by an operator
	failure    delay.Letter // the failure and replay headers
	follows    string       // the delay-id header, which a consumer has copied from a record that it received
}

// keyRecord is a source record of the key, with its copies and its state.
type keyRecord struct {
	p        *Partition
	versions []version // oldest first; never empty
	entry    entry     // of the last version
	status   status
	ender    ender // valid if status.endedBy is set

	deadLettered bool      // a dead letter names its position
	received     bool      // a later record has its delay-id
	delivery     *delivery // nil if its target was not searched
}

// hasOutcome reports whether the scheduler would ever send or dead-letter the record.
func (r *keyRecord) hasOutcome() bool {
	return r.status.state != StateIgnored && !r.entry.is(isCancel|isControl)
}

func (r *keyRecord) provenSent() bool { return r.received || r.delivery.found() }

func (r *keyRecord) last() *version { return &r.versions[len(r.versions)-1] }

// ender describes a record that cancelled or replaced another.
type ender struct {
	written  int64
	change   audit.Entry
	control  bool
	replaces bool
	otherKey bool
}

// keyReader makes a scan select the records of a key, and keeps what the history shows of them. The scan decides their states.
type keyReader struct {
	k      *keySearch
	sc     *scan
	parser *delay.Parser

	w        *matchSet // of the current pass
	versions []version
	enders   map[int64]ender
	newest   []int64 // the offsets of the key's newest records, up to the limit
	overflow bool    // there are more records than that
}

// readSource adds the key's records in one partition. If they are too many, it reads the newest again.
func (k *keySearch) readSource(ctx context.Context, sc *scan) error {
	r := &keyReader{k: k, sc: sc, parser: sc.p.newParser()}
	if err := r.run(ctx); err != nil {
		return err
	}
	truncated := r.overflow
	if truncated {
		sc.from = r.newest[0]
		sc.progress.total.Add(sc.p.end - sc.from)
		if err := r.run(ctx); err != nil {
			return err
		}
	}
	found := r.records()
	k.mu.Lock()
	defer k.mu.Unlock()
	if truncated {
		k.addLimitGap(sc.p.topic)
	}
	k.keepNewest(found)
	return nil
}

func (r *keyReader) run(ctx context.Context) error {
	r.begin(nil)
	r.sc.offsets = []int64{}
	r.sc.intercept = r.take
	defer func() { r.sc.intercept = nil }() // The scan outlives this partition's records.
	return r.sc.run(ctx, func(*matchSet) error { return nil })
}

func (r *keyReader) begin(w *matchSet) {
	*r = keyReader{k: r.k, sc: r.sc, parser: r.parser, w: w, enders: map[int64]ender{}}
}

func (r *keyReader) take(ctx context.Context, w *matchSet, rec *delay.Record) {
	if w != r.w {
		r.begin(w)
	}
	matches := r.sc.matches(ctx, rec)
	if matches {
		r.count(rec.Offset)
		r.sc.offsets = []int64{rec.Offset}
	}
	matters := matches || w.live > 0
	if !matters || r.overflow {
		return
	}
	endings := len(w.endings)
	r.sc.take(ctx, w, rec)
	if len(w.endings) > endings {
		eff := w.p.effectOf(rec)
		r.enders[rec.Offset] = ender{
			written: rec.Timestamp, change: r.k.lastChange(rec), otherKey: !matches,
			control: eff.Kind == delay.Controls, replaces: eff.Kind == delay.Replaces || eff.Copy,
		}
	}
	if matches {
		r.versions = append(r.versions, r.versionOf(ctx, rec))
	}
	if len(w.trail.latest) > 0 {
		r.noteControl(rec)
	}
}

// noteControl marks the versions that a control record lists, even those that a copy seems to have replaced.
func (r *keyReader) noteControl(rec *delay.Record) {
	for _, at := range r.w.p.effectOf(rec).Cancelled {
		i, found := slices.BinarySearchFunc(r.versions, at, func(v version, at int64) int { return cmp.Compare(v.Position.Offset, at) })
		if found {
			r.versions[i].listed = true
		}
	}
}

func (r *keyReader) count(at int64) {
	r.newest = append(r.newest, at)
	if len(r.newest) > r.k.query.limit {
		r.newest = r.newest[1:]
		r.overflow = true
	}
}

func (r *keyReader) versionOf(ctx context.Context, rec *delay.Record) version {
	eff := r.w.p.effectOf(rec)
	v := version{
		Record: r.k.describe(ctx, r.w.match(*r.w.find(rec.Offset)), r.parser, rec),
		origin: eff.Origin, verdict: eff.verdict, of: eff.Of, written: rec.Timestamp, appendTime: rec.AppendTime,
		change: r.k.lastChange(rec), failure: r.k.mask.Letter(rec), follows: delayIDOf(rec), isRun: delay.Find(rec.Headers, delay.HeaderScheduleTime) != nil,
	}
	v.route = routeOf(&v.Record, rec, r.w.p.source.Rules)
	if c, err := delay.ReadCopy(rec); err == nil {
		v.changesDue = c.ChangesDue(rec)
		v.appendTime = c.AppendTime
	}
	return v
}

func delayIDOf(rec *delay.Record) string {
	id := delay.Find(rec.Headers, delay.HeaderDelayID)
	return string(id[:min(len(id), maxDelayID)])
}

func (k *keySearch) lastChange(rec *delay.Record) audit.Entry {
	all := audit.Of(rec.Headers)
	if len(all) == 0 {
		return audit.Entry{}
	}
	return k.maskedChange(all[len(all)-1])
}

// records joins each record with the copies that the scan has followed from it, and gives it the scan's state.
func (r *keyReader) records() (all []*keyRecord) {
	byOrigin := map[sourcelog.Origin]*keyRecord{}
	for _, v := range r.versions {
		at := v.Position.Offset
		original := byOrigin[v.origin]
		continues := original != nil && v.verdict == accepted
		if continues && at <= original.entry.offset {
			original.versions = append(original.versions, v)
			continue
		}
		rec := &keyRecord{p: r.w.p, versions: []version{v}}
		all = append(all, rec)
		if continues || v.verdict == rejected {
			rec.status = status{state: StateIgnored, detail: "a copy that is never sent, because its record had already been sent, cancelled or carried"}
			continue
		}
		latest := r.w.trail.resolve(at)
		rec.entry = *r.w.find(latest)
		rec.status = r.k.statusOf(r.w, latest, r.k.snap.basis.At)
		rec.ender = r.enders[rec.status.endedBy.Offset]
		byOrigin[v.origin] = rec
	}
	return all
}

// keepNewest adds records, and drops the oldest of all partitions until the limit holds.
func (k *keySearch) keepNewest(found []*keyRecord) {
	k.records = append(k.records, found...)
	slices.SortFunc(k.records, func(a, b *keyRecord) int {
		return cmp.Or(cmp.Compare(a.last().written, b.last().written), comparePositions(a.last().Position, b.last().Position))
	})
	versions := 0
	for i, r := range slices.Backward(k.records) {
		versions += len(r.versions)
		if versions > k.query.limit {
			k.addLimitGap(r.p.topic)
			k.records[i] = nil
		}
	}
	k.records = slices.DeleteFunc(k.records, func(r *keyRecord) bool { return r == nil })
}

func comparePositions(a, b delay.Position) int { return rank{at: a}.compare(rank{at: b}) }

// indexRecords makes the records findable by what dead letters and retries say about them.
func (k *keySearch) indexRecords() {
	k.byPosition = map[delay.Position]*keyRecord{}
	k.byID = map[string]*keyRecord{}
	for _, r := range k.records {
		if r.last().DelayID == "" || r.status.state == StateIgnored {
			continue
		}
		k.byID[r.last().DelayID] = r
		for _, v := range r.versions {
			k.byPosition[v.Position] = r
			k.byPosition[r.p.position(v.origin.Offset)] = r
			if v.verdict == accepted {
				k.byPosition[r.p.position(v.of)] = r
			}
		}
	}
	for _, r := range k.records {
		k.markReceived(r.last().follows)
	}
}

func (k *keySearch) markReceived(delayID string) {
	if r := k.byID[delayID]; r != nil {
		r.received = true
	}
}
