package pending

import (
	"cmp"
	"context"
	"slices"
	"time"
	"unique"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/sourcelog"
)

// maxDelayID is more than the length of any delay-id. A longer header is not kept.
const maxDelayID = 320

// KeySearch reads the records of one key, in any state, for its history. Call Sources first, and SetKey before a Range's Matches or
// Records.
type KeySearch struct {
	// These fields are the Service's.
	Config *config.Config
	Admin  *kafkaadmin.Admin
	Log    *zap.Logger

	service *Service
	fetcher *fetch.Fetcher
	snap    *snapshot
	subject Filter
}

// NewKeySearch returns a search, which the caller must close.
func (s *Service) NewKeySearch() (*KeySearch, error) {
	fetcher, err := setup.Fetcher(s.config)
	if err != nil {
		return nil, err
	}
	return &KeySearch{Config: s.config, Admin: s.admin, Log: s.log, service: s, fetcher: fetcher}, nil
}

// Close closes the search's connections.
func (k *KeySearch) Close() { k.fetcher.Close() }

// Sources reads the commits, and returns the partitions that f's Sources and KeyPartitionOnly select. Without f.Sources, it
// leaves out those that the ACLs hide.
func (k *KeySearch) Sources(ctx context.Context, f *Filter) (ranges []*Range, err error) {
	k.snap, err = k.service.snapshot(ctx, &Filter{Sources: f.Sources, Key: f.Key, KeyPartitionOnly: f.KeyPartitionOnly, reportsHidden: len(f.Sources) == 0})
	if err != nil {
		return nil, err
	}
	k.service.loader.Load(ctx, k.snap.partitions)
	for _, p := range k.snap.partitions {
		ranges = append(ranges, k.rangeOf(p))
	}
	return ranges, nil
}

// NewRange returns a partition of a topic that is no source.
func (k *KeySearch) NewRange(topic string, id offset.TopicID, number int32, b kafkaadmin.Bounds) *Range {
	return k.rangeOf(&Partition{topic: topic, id: id, number: number, bounds: b, end: b.Stable})
}

func (k *KeySearch) rangeOf(p *Partition) *Range {
	fd := &finder{viewer: k.snap.viewer, log: k.fetcher, p: p, filter: &k.subject}
	k.snap.started = append(k.snap.started, fd) // The basis reports the keys that it could not decode.
	return &Range{Topic: p.topic, Partition: p.number, Bounds: p.bounds, Source: p.source, From: p.bounds.Start, search: k, fd: fd}
}

// SetKey sets what to look for: a key or, if that is nil, the delay-id of a record without one.
func (k *KeySearch) SetKey(key []byte, id *ID) {
	k.subject = Filter{Key: key, numbers: k.service.numberKeys(key)}
	if key == nil {
		k.subject.ID = id
	}
}

// ReadAll calls read for several ranges at a time, and stops at the first error.
func (k *KeySearch) ReadAll(ctx context.Context, ranges []*Range, onRead OnRead, read func(context.Context, *Range) error) error {
	var finders []*finder
	of := map[*finder]*Range{}
	for _, r := range ranges {
		r.fd.from = r.From
		finders = append(finders, r.fd)
		of[r.fd] = r
	}
	return runAll(ctx, k.fetcher, finders, k.service.capacity, k.service.parallel, onRead, func(ctx context.Context, fd *finder) error { return read(ctx, of[fd]) })
}

// StableBounds returns a topic's bounds once its open transactions have ended. After the timeout, hidden is where one begins.
func (k *KeySearch) StableBounds(ctx context.Context, topic string, timeout time.Duration) (_ map[int32]kafkaadmin.Bounds, hidden delay.Position, _ error) {
	return k.service.stableBounds(ctx, topic, timeout)
}

// Schedules starts to look for the schedules with a name, and their deletions. The caller must call Stop.
func (k *KeySearch) Schedules(ctx context.Context, sources []string, name []byte) *Search[Schedules] {
	return startSearch(ctx, k.Config, k.snap.unlisted, Filter{Sources: sources, Key: name}, newKeySchedules)
}

// Basis says how up to date the search is. Reading can add notes.
func (k *KeySearch) Basis() Basis { return k.snap.describe() }

// NumberHint names the binary forms of a decimal key that were seen, or is empty.
func (k *KeySearch) NumberHint() string { return k.subject.numbers.hint() }

// PrintKey returns a record's key as listings print it.
func (k *KeySearch) PrintKey(ctx context.Context, rec *delay.Record) string {
	return k.service.printKey(ctx, rec)
}

// Letter returns the failure headers of a record, with its error masked.
func (k *KeySearch) Letter(ctx context.Context, rec *delay.Record) delay.Letter {
	return k.service.letter(ctx, rec)
}

// Cause returns the masked text of a failure, with its consumer group.
func (k *KeySearch) Cause(l *delay.Letter) string { return k.service.cause(l) }

// Range is the offsets of a partition that a KeySearch reads. They end at Bounds.Stable.
type Range struct {
	Topic     string
	Partition int32
	Bounds    kafkaadmin.Bounds
	Source    scheduler.Source // zero unless the topic is a source
	From      int64            // the caller may raise it

	search *KeySearch
	fd     *finder
}

// Position returns the position of an offset.
func (r *Range) Position(at int64) delay.Position { return r.fd.p.position(at) }

func (r *Range) String() string { return r.fd.p.String() }

// Matches reports whether a record has the key or the delay-id of SetKey.
func (r *Range) Matches(ctx context.Context, rec *delay.Record) bool {
	f := r.fd.filter
	if f.ID != nil {
		return r.Position(f.ID.First.Offset) == f.ID.First && f.hasID(rec)
	}
	f.numbers.note(ctx, rec)
	return f.hasKey(rec.Key) || r.fd.hasDecodedKey(ctx, rec)
}

// Each calls visit with the records, until it returns false or Matches has failed. Call it within ReadAll.
func (r *Range) Each(ctx context.Context, visit func(*delay.Record) bool) error {
	fd := r.fd
	counted := fd.from
	_, err := fd.p.read(ctx, fd.log, fd.from, fd.p.end, func(records []delay.Record, next int64) bool {
		fd.count.read.Add(next - counted)
		counted = next
		for i := range records {
			if !visit(&records[i]) || fd.filterErr != nil {
				return false
			}
		}
		return true
	})
	return cmp.Or(err, fd.filterErr)
}

// Fetch calls take with batches of some offsets, and the offset after each, until it returns false.
func (r *Range) Fetch(ctx context.Context, part kafkaio.Range, take func(records []delay.Record, next int64) bool) error {
	p := r.fd.p
	_, err := p.drain(ctx, r.fd.log.Recall(p.topic, p.number, p.id, []kafkaio.Range{part}), part.From, part.Below, take)
	return err
}

// Records returns the key's records in a source. If they have more than limit versions, it reads the newest again, and sets
// truncated. Call it within ReadAll.
func (r *Range) Records(ctx context.Context, limit int) (_ []KeyRecord, truncated bool, _ error) {
	reader := &keyReader{in: r, limit: limit, parser: r.fd.p.newParser()}
	if err := reader.run(ctx); err != nil {
		return nil, false, err
	}
	truncated = reader.overflow
	if truncated {
		r.fd.from = reader.newest[0]
		r.fd.count.total.Add(r.fd.p.end - r.fd.from)
		if err := reader.run(ctx); err != nil {
			return nil, false, err
		}
	}
	return reader.records(), truncated, nil
}

// KeyRecord is a source record, with its copies and its state.
type KeyRecord struct {
	Versions []Version // oldest first; never empty
	State    State
	Detail   string // explains the state
	Ender    Ender

	InDoubt   bool // it was cancelled or replaced, but may have been sent or still be sent
	Complete  bool // the commit has it as sent, dead-lettered or cancelled
	Confirmed bool // a confirmation says that it was cancelled before it was sent
	Unsent    bool // it is complete, and was certainly not sent
	NotDue    bool // no scheduler can have sent it yet
	Dropped   bool // from a hold
	Invalid   bool // it goes to the DLQ at once
	Named     bool
}

// Ender describes the record that cancelled or replaced another. Position is zero if there is none.
type Ender struct {
	Position delay.Position
	Written  int64 // epoch ms
	Timely   bool  // it was written before the other could be sent or dead-lettered
	Change   audit.Entry
	Control  bool
	Replaces bool
	OtherKey bool
}

// Version is a record as its producer wrote it, or a copy of it. It has no payload.
type Version struct {
	Record

	Origin     sourcelog.Origin
	Route      Route
	Written    int64 // epoch ms
	AppendTime bool
	IsRun      bool
	IsReplay   bool         // a replay wrote it, and it has not failed since
	Listed     bool         // a control record lists its offset
	Change     audit.Entry  // the last change by an operator
	Failure    delay.Letter // the failure and replay headers
	Follows    string       // the delay-id header, which a consumer has copied from a record that it received

	IsCopy     bool
	Accepted   bool  // the copy has replaced its predecessor
	Of         int64 // the offset of that predecessor
	ChangesDue bool
	rejected   bool
}

// Route says where a record is forwarded.
type Route struct {
	Target    string // empty if it has none
	placement delay.Placement
	key       unique.Handle[string] // The records of a history share one copy.
	nullKey   bool
}

func routeOf(v *Record, rec *delay.Record, rules *delay.Rules) Route {
	target := v.Target
	if v.Refused != "" { // An earlier configuration may have accepted the record.
		target = cmp.Or(string(delay.Find(rec.Headers, delay.HeaderTargetTopic)), delay.ReadLetter(rec).Born.Topic)
	}
	if !delay.ValidTopic(target) {
		return Route{}
	}
	placement := rules.PartitionerFor(target).Place(target, rec.Headers)
	return Route{Target: target, placement: placement, key: unique.Make(string(rec.Key)), nullKey: rec.Key == nil}
}

// Partition returns the partition that today's partitioner chooses, or -1 if it may choose any.
func (r Route) Partition(count int) int32 {
	if r.nullKey {
		return r.placement.Partition(nil, int32(count))
	}
	return r.placement.Partition([]byte(r.key.Value()), int32(count))
}

// By returns the route under a partitioner that looks only at the key.
func (r Route) By(p delay.Partitioner) Route {
	r.placement = p.Place(r.Target, nil)
	return r
}

// keyReader makes a scan select the records of a key, and keeps what a history shows of them. The scan decides their states.
type keyReader struct {
	in     *Range
	limit  int
	parser *delay.Parser

	w        *matchSet // of the current pass
	versions []Version
	enders   map[int64]Ender
	newest   []int64 // the offsets of the key's newest records, up to the limit
	overflow bool    // there are more records than that
}

func (r *keyReader) run(ctx context.Context) error {
	fd := r.in.fd
	r.begin(nil)
	fd.offsets = []int64{}
	fd.intercept = r.take
	defer func() { fd.intercept = nil }() // The scan outlives this partition's records.
	return fd.run(ctx, func(*matchSet) error { return nil })
}

func (r *keyReader) begin(w *matchSet) {
	*r = keyReader{in: r.in, limit: r.limit, parser: r.parser, w: w, enders: map[int64]Ender{}}
}

func (r *keyReader) take(ctx context.Context, w *matchSet, rec *delay.Record) {
	if w != r.w {
		r.begin(w)
	}
	matches := r.in.Matches(ctx, rec)
	if matches {
		r.count(rec.Offset)
		r.in.fd.offsets = []int64{rec.Offset}
	}
	mayConfirm := delay.IsVerdictRequest(rec)
	matters := matches || w.live > 0 || mayConfirm
	if !matters || r.overflow {
		return
	}
	endings := len(w.endings)
	r.in.fd.take(ctx, w, rec)
	if len(w.endings) > endings {
		eff := w.p.effectOf(rec)
		r.enders[rec.Offset] = Ender{
			Position: r.in.Position(rec.Offset), Written: rec.Timestamp, Change: r.lastChange(rec), OtherKey: !matches,
			Control: eff.Kind == delay.Controls || mayConfirm, Replaces: eff.Kind == delay.Replaces || eff.Copy,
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
		i, found := slices.BinarySearchFunc(r.versions, at, func(v Version, at int64) int { return cmp.Compare(v.Position.Offset, at) })
		if found {
			r.versions[i].Listed = true
		}
	}
}

func (r *keyReader) count(at int64) {
	r.newest = append(r.newest, at)
	if len(r.newest) > r.limit {
		r.newest = r.newest[1:]
		r.overflow = true
	}
}

func (r *keyReader) versionOf(ctx context.Context, rec *delay.Record) Version {
	s := r.in.search.service
	eff := r.w.p.effectOf(rec)
	follows := delay.Find(rec.Headers, delay.HeaderDelayID)
	v := Version{
		Record: s.describe(ctx, r.w.match(*r.w.find(rec.Offset)), r.parser, rec),
		Origin: eff.Origin, Written: rec.Timestamp, AppendTime: rec.AppendTime, IsRun: delay.Find(rec.Headers, delay.HeaderScheduleTime) != nil,
		Change: r.lastChange(rec), Failure: s.letter(ctx, rec), Follows: string(follows[:min(len(follows), maxDelayID)]),
		IsCopy: eff.fate != noCopy, Accepted: eff.fate == accepted, Of: eff.Of, rejected: eff.fate == rejected,
	}
	v.IsReplay = v.Failure.Replays > 0 && !hasFailed(&v.Failure)
	v.Route = routeOf(&v.Record, rec, r.w.p.source.Rules)
	if c, err := delay.ReadCopy(rec); err == nil {
		v.ChangesDue = c.ChangesDue(rec)
		v.AppendTime = c.AppendTime
	}
	return v
}

func (r *keyReader) lastChange(rec *delay.Record) audit.Entry {
	all := audit.Of(rec.Headers)
	if len(all) == 0 {
		return audit.Entry{}
	}
	return r.in.search.service.maskedChange(all[len(all)-1])
}

// records joins each record with the copies that the scan has followed from it.
func (r *keyReader) records() (all []KeyRecord) {
	type chain struct {
		index  int   // in all
		latest int64 // the offset of the last copy
	}
	byOrigin := map[sourcelog.Origin]chain{}
	for _, v := range r.versions {
		original, known := byOrigin[v.Origin]
		continues := known && v.Accepted
		switch {
		case continues && v.Position.Offset <= original.latest:
			all[original.index].Versions = append(all[original.index].Versions, v)
		case continues, v.rejected:
			const detail = "a copy that is never sent, because its record had already been sent, cancelled or carried"
			all = append(all, KeyRecord{Versions: []Version{v}, State: StateIgnored, Detail: detail})
		default:
			latest := r.w.trail.resolve(v.Position.Offset)
			byOrigin[v.Origin] = chain{len(all), latest}
			all = append(all, r.record(v, *r.w.find(latest)))
		}
	}
	return all
}

// record returns a record with its first version, and the state of its last one.
func (r *keyReader) record(first Version, last entry) KeyRecord {
	s := r.in.search.service
	now := r.in.search.snap.basis.At
	st := s.statusOf(r.w, last.offset, now)
	rec := KeyRecord{
		Versions: []Version{first}, State: st.state, Detail: st.detail, InDoubt: st.inDoubt || st.heldBefore, NotDue: s.notDue(last, now),
		Complete: last.is(done), Confirmed: last.is(confirmed), Unsent: last.is(unsent), Dropped: last.is(dropped), Invalid: last.is(refused), Named: last.is(named),
	}
	if !st.endedBy.IsZero() {
		rec.Ender = r.enders[st.endedBy.Offset]
		rec.Ender.Timely = rec.Ender.Written < last.due && !last.is(expiresEarly)
	}
	return rec
}
