package history

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/sourcelog"
	groupstatus "delay-scheduler/service/cluster/status"
	"delay-scheduler/service/pending"
)

const (
	// Limit is how many of a key's newest source records a history has, and how many of its newest dead letters. They
	// take a few MB, because no payload is kept.
	Limit = 1000
	// lookupTimeout limits the use of the incident store, and of the targets' states. The history goes on without them.
	lookupTimeout = 20 * time.Second
)

// Query selects the key whose history is read.
type Query struct {
	// Filter must have exactly one of Key, Name and ID. It may have Sources and KeyPartitionOnly.
	Filter pending.Filter
	Since  time.Time // zero: all that Kafka has
	// KeyOrPosition lets Filter.Key also be the position of a source record or a dead letter, which stands for that record's key.
	KeyOrPosition bool

	positioned  *delay.Record // the key and headers at that position
	limit       int           // 0: Limit
	targetBytes int64         // 0: TargetBytes
}

func (q *Query) validate() error {
	f := &q.Filter
	given := 0
	for _, isGiven := range []bool{f.Key != nil, f.Name != nil, f.ID != nil} {
		if isGiven {
			given++
		}
	}
	switch {
	case given != 1:
		return invalidf("a history needs exactly one of a key, a name and a delay-id")
	case f.NullKey:
		return invalidf("records without a key have no common history: search for the delay-id of one")
	case f.CutKey:
		return invalidf("the key %v", notation.ErrCutKey)
	case q.Since.After(wall.Now()):
		return invalidf("the window begins at %s, which is in the future: for an earlier day, add its date", utc(q.Since))
	}
	return nil
}

// Lookups supply what a history cannot read from the topics. Each is called only if its answer matters.
type Lookups struct {
	// Store calls use with the incident store, or returns why it cannot. If it is nil, there is no store.
	Store func(ctx context.Context, use func(Incidents) error) error
	// Group returns the members' reports. If it is nil, they are read from the status topic.
	Group func(context.Context) *groupstatus.View
}

// search is the state of one call of Read.
type search struct {
	*pending.KeySearch

	query     Query
	lookups   Lookups
	sources   []*pending.Range
	basis     pending.Basis
	onRead    pending.OnRead
	finished  int64  // the offsets that earlier steps have read
	key       []byte // nil: the record of the query's delay-id has none
	schedules *pending.Search[pending.Schedules]

	mu         sync.Mutex // guards the fields below while partitions are read
	printedKey string
	records    []*keyRecord
	byPosition map[delay.Position]*keyRecord
	byID       map[string]*keyRecord
	letters    []*letter
	coverage   map[string][]*coverage // by dead-letter topic, for each partition
	topics     map[string]bool
	gaps       map[GapKind]*Gap
}

// Records is the part of pending.Service that a history reads.
type Records interface {
	NewKeySearch() (*pending.KeySearch, error)
	Show(context.Context, delay.Position, pending.OnRead) (*pending.Detail, error)
}

// Read returns what the sources, the commits, the dead-letter topics, the incident store and the targets say about a key.
// What cannot be read becomes a Gap or NotVerified, unless it is the commits or the sources' offsets.
func Read(ctx context.Context, records Records, q Query, lookups Lookups, onRead pending.OnRead) (*Timeline, error) {
	if err := q.validate(); err != nil {
		return nil, err
	}
	q.limit = cmp.Or(q.limit, Limit)
	q.targetBytes = cmp.Or(q.targetBytes, TargetBytes)
	keys, err := records.NewKeySearch()
	if err != nil {
		return nil, err
	}
	defer keys.Close()
	k := &search{
		KeySearch: keys, query: q, lookups: lookups, onRead: onRead,
		coverage: map[string][]*coverage{}, topics: map[string]bool{}, gaps: map[GapKind]*Gap{},
	}
	if q.KeyOrPosition {
		if err := k.followPosition(ctx, records); err != nil {
			return nil, err
		}
	}
	// The commits come first, so that the dead letter of each complete record is below the end offsets that are listed later.
	if k.sources, err = k.Sources(ctx, &k.query.Filter); err != nil {
		return nil, err
	}
	k.basis = k.Basis()
	defer func() { k.schedules.Stop() }()
	k.searchSchedules(ctx, k.query.Filter.Key)
	k.searchSchedules(ctx, k.query.Filter.Name) // A name that no record has may be a schedule's.
	if err := k.read(ctx); err != nil {
		return nil, err
	}
	events := k.events(ctx)
	schedules := k.schedules.Wait()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return k.timeline(events, schedules), nil
}

// searchSchedules starts to look for the schedules with a name, in place of any earlier search. It does nothing for nil.
func (k *search) searchSchedules(ctx context.Context, name []byte) {
	if name == nil {
		return
	}
	k.schedules.Stop()
	k.schedules = k.Schedules(ctx, k.query.Filter.Sources, name)
}

func (k *search) read(ctx context.Context) error {
	if err := k.narrowSources(ctx); err != nil {
		return err
	}
	letters, err := k.letterRanges(ctx)
	if err != nil {
		return err
	}
	found, err := k.resolve(ctx, letters)
	if err != nil || !found {
		return err
	}
	k.SetKey(k.key, k.query.Filter.ID)
	if k.query.Filter.Key == nil {
		k.searchSchedules(ctx, k.key)
	}
	if err := k.readAll(ctx, k.sources, k.readSource); err != nil {
		return err
	}
	k.indexRecords()
	if err := k.readAll(ctx, letters, k.readLetters); err != nil {
		return err
	}
	k.readStore(ctx)
	k.searchTargets(ctx)
	return nil
}

func (k *search) timeline(events []Event, schedules *pending.Schedules) *Timeline {
	t := &Timeline{Key: k.printedKey, Events: events, Gaps: []Gap{}, Basis: k.Basis(), Schedules: schedules}
	if schedules.Any() && t.Key == pending.MaskedText {
		for i := range schedules.Sample {
			schedules.Sample[i].Name = t.Key
		}
	}
	maps.DeleteFunc(k.topics, func(topic string, _ bool) bool { return k.isForbidden(topic) }) // Reading an empty partition never fails.
	t.Topics = append([]string{}, slices.Sorted(maps.Keys(k.topics))...)
	for _, kind := range slices.Sorted(maps.Keys(k.gaps)) {
		g := *k.gaps[kind]
		slices.Sort(g.Places)
		g.Places = slices.Compact(g.Places)
		t.Gaps = append(t.Gaps, g)
	}
	t.Summary = k.summary(t)
	return t
}

// summary leads with "unknown" if what could not be read may have the key's only records, or its newest source record.
func (k *search) summary(t *Timeline) string {
	seen := summarize(t.Events)
	schedules := describeSchedules(t.Schedules)
	if len(t.Events) == 0 && t.Schedules.AnyEver() {
		seen = ""
	}
	seen = join("; ", seen, schedules)
	for _, g := range t.Gaps {
		switch {
		case !g.isFailure():
		case len(t.Events) == 0:
			return join("; ", unknownBecause(g), schedules)
		case slices.ContainsFunc(g.Places, k.isSourcePlace):
			return unknownBecause(g) + "; in the rest: " + seen
		}
	}
	if len(t.Events) == 0 && !t.Schedules.AnyEver() && k.query.positioned == nil { // The hint has the key, which the mask may hide.
		return join(". ", seen, notation.HexHint(k.query.Filter.Key), k.NumberHint())
	}
	return seen
}

// describeSchedules describes a key's schedules for the first line of its history. s may be nil.
func describeSchedules(s *pending.Schedules) string {
	switch {
	case s != nil && s.NotChecked != "":
		return "schedules were not checked"
	case !s.AnyEver():
		return ""
	case !s.Any():
		return "its schedule was deleted"
	case s.Matched > 1:
		return "has " + human.Plural(s.Matched, "schedule")
	case !s.Sample[0].NextRun.IsZero():
		return "has a schedule that runs next on " + s.Sample[0].NextRun.Format("2006-01-02 15:04:05 MST")
	case s.Sample[0].State == "ended":
		return "has a schedule that has ended"
	}
	return "has a schedule that is " + s.Sample[0].State
}

func unknownBecause(failure Gap) string {
	if failure.Kind == GapForbidden {
		return "unknown, because the ACLs forbid reading " + firstFew(failure.Places)
	}
	return "unknown, because " + firstFew(failure.Places) + " could not be read"
}

// isSourcePlace reports whether a gap's place is a source or one of its partitions.
func (k *search) isSourcePlace(place string) bool {
	topic, _, _ := strings.Cut(place, "/")
	_, isSource := k.Config.SourceFor(topic)
	return isSource
}

// narrowSources applies the query's window to the sources, and notes what they leave out.
func (k *search) narrowSources(ctx context.Context) error {
	f := &k.query.Filter
	if len(f.Sources) > 0 {
		k.addGap(GapSources, "Sources that the filter does not match, and their dead-letter topics")
	}
	if f.KeyPartitionOnly {
		k.addGap(GapPartitions, "All source partitions but the key's murmur2 partition")
	}
	if !k.query.Since.IsZero() {
		k.addGap(GapWindow, "Records that were written before "+utc(k.query.Since)+", even if they are pending")
	}
	var absent []string
	for i := range k.Config.Sources {
		for _, name := range k.Config.Sources[i].Topics {
			selected := len(f.Sources) == 0 || slices.ContainsFunc(f.Sources, func(glob string) bool { return delay.MatchGlob(glob, name) })
			wanted := delay.ValidTopic(name) && selected
			if wanted && !slices.ContainsFunc(k.sources, func(p *pending.Range) bool { return p.Topic == name }) {
				absent = append(absent, name)
			}
		}
	}
	if _, err := k.describeTopics(ctx, absent); err != nil {
		return err
	}
	return k.narrow(ctx, k.sources)
}

// describeTopics returns those of the topics that can be described, and notes the others as gaps.
func (k *search) describeTopics(ctx context.Context, names []string) (map[string]kafkaadmin.TopicState, error) {
	if len(names) == 0 {
		return nil, nil
	}
	states, err := k.Admin.DescribeTopics(ctx, slices.Compact(slices.Sorted(slices.Values(names)))...)
	for name, state := range states {
		if state.Err != nil {
			k.addFailure(name, state.Err)
			delete(states, name)
		}
	}
	return states, err
}

// narrow makes ranges begin at the query's time, if it has one.
func (k *search) narrow(ctx context.Context, ranges []*pending.Range) (err error) {
	var names []string
	for _, r := range ranges {
		names = append(names, r.Topic)
	}
	var window map[string]map[int32]kafkaadmin.Bounds
	if k.query.Since.UnixMilli() > 0 && len(names) > 0 {
		// A topic without an answer is read from its start.
		if window, _, err = k.Admin.BoundsSince(ctx, k.query.Since, slices.Compact(names)...); err != nil {
			return err
		}
	}
	for _, r := range ranges {
		r.From = max(r.From, window[r.Topic][r.Partition].Start)
		if followsDeleted(r) {
			k.addGap(GapDeleted, "Offsets that Kafka has deleted", fmt.Sprintf("%s below %d", r, r.From))
		}
	}
	return nil
}

// followsDeleted reports whether Kafka has deleted the offset before a range.
func followsDeleted(r *pending.Range) bool { return r.From > 0 && r.From == r.Bounds.Start }

// readAll calls read for each range. A partition that fails becomes a gap.
func (k *search) readAll(ctx context.Context, ranges []*pending.Range, read func(context.Context, *pending.Range) error) error {
	before := k.finished
	report := func(read, total int64) {
		k.finished = before + total
		if k.onRead != nil {
			k.onRead(before+read, before+total)
		}
	}
	return k.ReadAll(ctx, ranges, report, func(ctx context.Context, in *pending.Range) error {
		if k.isForbidden(in.Topic) { // Each partition would take seconds to fail.
			return nil
		}
		err := read(ctx, in)
		k.mu.Lock()
		defer k.mu.Unlock()
		switch {
		case err == nil:
			k.topics[in.Topic] = true
		case connection.IsForbidden(err):
			k.addFailure(in.Topic, err)
		default:
			k.addFailure(in.String(), err)
		}
		return context.Cause(ctx)
	})
}

func (k *search) isForbidden(topic string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	g := k.gaps[GapForbidden]
	return g != nil && slices.Contains(g.Places, topic)
}

// addGap notes something that was not seen. The gaps of one kind share the first one's detail.
func (k *search) addGap(kind GapKind, detail string, places ...string) {
	if k.gaps[kind] == nil {
		k.gaps[kind] = &Gap{Kind: kind, Detail: detail}
	}
	k.gaps[kind].Places = append(k.gaps[kind].Places, places...)
}

func (k *search) addFailure(place string, err error) {
	switch {
	case connection.IsForbidden(err):
		k.addGap(GapForbidden, "Topics that the ACLs forbid: grant Read on them", place)
	case errors.Is(err, connection.ErrUnknownTopic):
		k.addGap(GapMissing, "Topics that do not exist", place)
	default:
		k.addGap(GapUnreadable, "Partitions that could not be read: "+err.Error(), place)
	}
}

func (k *search) addLimitGap(topic string) {
	k.addGap(GapLimit, fmt.Sprintf("All but the key's newest %d source records and %[1]d dead letters: "+
		"scheduler pending list and scheduler dlq list find older ones", k.query.limit), topic)
}

// followPosition replaces a key that is a record's position by the key of that record, or by its delay-id if it has no key.
// Only sources and dead-letter topics count, so 2026/12/24 stays a key, and no other topic is read.
func (k *search) followPosition(ctx context.Context, records Records) error {
	q := &k.query
	at, _ := delay.ParsePosition(string(q.Filter.Key)) // Any other text gives the zero position.
	if !k.inSource(at) && !k.inDeadLetters(at) {
		return nil
	}
	rec, err := k.Admin.ReadRecord(ctx, at.Topic, at.Partition, at.Offset)
	if errors.Is(err, fetch.ErrNoRecord) {
		return fmt.Errorf("%w at %s: if Kafka has deleted it, search for its key or delay-id", pending.ErrNoRecord, at)
	}
	if err != nil {
		return err
	}
	q.Filter.Key = rec.Key
	q.positioned = &delay.Record{Key: rec.Key, Headers: rec.Headers}
	if rec.Key == nil {
		q.Filter.KeyPartitionOnly = false
		q.Filter.ID, err = k.idOfKeyless(ctx, records, at, &rec)
	}
	return err
}

func (k *search) inSource(at delay.Position) bool {
	_, isSource := k.Config.SourceFor(at.Topic)
	return hasOffset(at) && isSource
}

func (k *search) inDeadLetters(at delay.Position) bool {
	return hasOffset(at) && k.Config.IsDeadLetter(at.Topic)
}

func hasOffset(at delay.Position) bool { return !at.IsZero() && at.Offset >= 0 }

// idOfKeyless returns the delay-id of a source record, or of the source record that a dead letter came from.
func (k *search) idOfKeyless(ctx context.Context, records Records, at delay.Position, rec *delay.Record) (*pending.ID, error) {
	source := at
	if k.inDeadLetters(at) {
		source = readAt(new(delay.ReadLetter(rec)))
	}
	text := delayIDOf(rec)
	if k.inSource(source) {
		d, err := records.Show(ctx, source, nil)
		if err != nil {
			return nil, err
		}
		text = d.DelayID
	}
	id, err := pending.ParseID(text)
	if err != nil {
		return nil, invalidf("%s has no key and no delay-id, so it has no history", at)
	}
	return id, nil
}

// maxCandidates is how many keys the error for an ambiguous name lists.
const maxCandidates = 3

// SeveralKeysError means that a name or a delay-id has no single history. It wraps an *InvalidError.
type SeveralKeysError struct{ error }

func (e *SeveralKeysError) Unwrap() error { return e.error }

// candidates are the keys of the records that have a name or a delay-id.
type candidates struct {
	key     []byte            // the last one found
	printed map[string]string // by key
}

// resolve sets the key to search for, and reports whether there is one. Unlike the explanation of an empty search, it
// reads the whole window for a name, because an older record may have that name with another key.
func (k *search) resolve(ctx context.Context, letters []*pending.Range) (bool, error) {
	f := &k.query.Filter
	if f.Key != nil {
		k.key = f.Key
		k.printedKey = k.PrintKey(ctx, cmp.Or(k.query.positioned, &delay.Record{Key: f.Key}))
		return true, nil
	}
	found := &candidates{printed: map[string]string{}}
	var err error
	by := "name"
	if f.ID != nil {
		by = "delay-id"
		err = k.findID(ctx, found, letters)
	} else {
		err = k.findName(ctx, found, letters)
	}
	if err != nil || len(found.printed) == 0 {
		return false, err
	}
	printed := slices.Sorted(maps.Values(found.printed))
	if len(printed) > 1 {
		err := invalidf("several keys have this %s, such as %s: search for one of the keys", by, strings.Join(printed, ", "))
		return false, &SeveralKeysError{err}
	}
	k.key = found.key
	k.printedKey = printed[0]
	if found.key == nil {
		k.addGap(GapNoKey, "The record's retries, because it has no key to find them by")
	}
	return true, nil
}

func (k *search) findName(ctx context.Context, found *candidates, letters []*pending.Range) error {
	f := &k.query.Filter
	return k.findKeys(ctx, found, slices.Concat(k.sources, letters), func(rec *delay.Record) bool {
		named := bytes.Equal(delay.Find(rec.Headers, delay.HeaderDelayName), f.Name) || bytes.Equal(delay.Find(rec.Headers, delay.HeaderDLQName), f.Name)
		return named && rec.Key != nil
	})
}

// findID looks at the delay-id's own offset, then for a copy in that partition, and then for a dead letter.
func (k *search) findID(ctx context.Context, found *candidates, letters []*pending.Range) error {
	f := &k.query.Filter
	first := f.ID.First
	i := slices.IndexFunc(k.sources, func(in *pending.Range) bool { return in.Position(first.Offset) == first })
	if i < 0 {
		return invalidf("the delay-id names partition %d of %s, which is not among the sources: check the id, the source filter, the configuration and the ACLs",
			first.Partition, first.Topic)
	}
	own := k.sources[i]
	hasID := func(rec *delay.Record) bool {
		return sourcelog.OriginOf(rec) == sourcelog.Origin{Offset: first.Offset, Timestamp: f.ID.Timestamp}
	}
	// After a failure, the search below reads the partition again and reports the cause.
	if rec, err := k.Admin.ReadRecord(ctx, first.Topic, first.Partition, first.Offset); err == nil && hasID(&rec) {
		k.addCandidate(ctx, found, &rec)
		return nil
	}
	if err := k.findKeys(ctx, found, []*pending.Range{own}, hasID); err != nil {
		return err
	}
	if len(found.printed) > 0 || first.Offset >= own.Bounds.Start {
		return nil
	}
	return k.findKeys(ctx, found, letters, func(rec *delay.Record) bool { return readAt(new(delay.ReadLetter(rec))) == first })
}

func (k *search) findKeys(ctx context.Context, found *candidates, ranges []*pending.Range, matches func(*delay.Record) bool) error {
	return k.readAll(ctx, ranges, func(ctx context.Context, in *pending.Range) error {
		return in.Each(ctx, func(rec *delay.Record) bool { return !matches(rec) || k.addCandidate(ctx, found, rec) })
	})
}

// addCandidate adds a record's key, and reports whether more are wanted.
func (k *search) addCandidate(ctx context.Context, found *candidates, rec *delay.Record) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, known := found.printed[string(rec.Key)]; !known && len(found.printed) < maxCandidates {
		found.key = bytes.Clone(rec.Key)
		found.printed[string(rec.Key)] = k.PrintKey(ctx, rec)
	}
	return len(found.printed) < maxCandidates
}

// keyRecord is a source record of the key, with what other topics say about it.
type keyRecord struct {
	pending.KeyRecord

	in           *pending.Range
	deadLettered bool      // a dead letter names its position
	received     bool      // a later record has its delay-id
	delivery     *delivery // nil if its target was not searched
}

func (r *keyRecord) isCommand() bool {
	return r.State == pending.StateCancel || r.State == pending.StateControl
}

// hasOutcome reports whether the scheduler would ever send or dead-letter the record.
func (r *keyRecord) hasOutcome() bool { return r.State != pending.StateIgnored && !r.isCommand() }

func (r *keyRecord) provenSent() bool { return r.received || r.delivery.found() }

func (r *keyRecord) last() *pending.Version { return &r.Versions[len(r.Versions)-1] }

// readSource adds the key's records in one partition.
func (k *search) readSource(ctx context.Context, in *pending.Range) error {
	found, truncated, err := in.Records(ctx, k.query.limit)
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if truncated {
		k.addLimitGap(in.Topic)
	}
	for _, r := range found {
		k.records = append(k.records, &keyRecord{KeyRecord: r, in: in})
	}
	k.keepNewest()
	return nil
}

// keepNewest drops the oldest records of all partitions until the limit holds.
func (k *search) keepNewest() {
	slices.SortFunc(k.records, func(a, b *keyRecord) int {
		return cmp.Or(cmp.Compare(a.last().Written, b.last().Written), comparePositions(a.last().Position, b.last().Position))
	})
	versions := 0
	for i, r := range slices.Backward(k.records) {
		versions += len(r.Versions)
		if versions > k.query.limit {
			k.addLimitGap(r.in.Topic)
			k.records[i] = nil
		}
	}
	k.records = slices.DeleteFunc(k.records, func(r *keyRecord) bool { return r == nil })
}

func comparePositions(a, b delay.Position) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

// indexRecords makes the records findable by what dead letters and retries say about them.
func (k *search) indexRecords() {
	k.byPosition = map[delay.Position]*keyRecord{}
	k.byID = map[string]*keyRecord{}
	for _, r := range k.records {
		if r.last().DelayID == "" || r.State == pending.StateIgnored {
			continue
		}
		k.byID[r.last().DelayID] = r
		for _, v := range r.Versions {
			k.byPosition[v.Position] = r
			k.byPosition[r.in.Position(v.Origin.Offset)] = r
			if v.Accepted {
				k.byPosition[r.in.Position(v.Of)] = r
			}
		}
	}
	for _, r := range k.records {
		k.markReceived(r.last().Follows)
	}
}

func (k *search) markReceived(delayID string) {
	if r := k.byID[delayID]; r != nil {
		r.received = true
	}
}

// delayIDOf returns the delay-id header, which a consumer has copied from a record that it received.
func delayIDOf(rec *delay.Record) string { return string(delay.Find(rec.Headers, delay.HeaderDelayID)) }
