package pending

import (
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
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	groupstatus "delay-scheduler/service/cluster/status"
)

const (
	// HistoryLimit is how many of a key's newest source records a history has, and how many of its newest dead letters. They
	// take a few MB, because no payload is kept.
	HistoryLimit = 1000
	// lookupTimeout limits the use of the incident store, and of the targets' states. The history goes on without them.
	lookupTimeout = 20 * time.Second
)

// HistoryQuery selects the key whose history is read.
type HistoryQuery struct {
	// Filter must have exactly one of Key, Name and ID. It may have Sources and KeyPartitionOnly.
	Filter Filter
	Since  time.Time // zero: all that Kafka has
	// KeyOrPosition lets Filter.Key also be the position of a source record or a dead letter, which stands for that record's key.
	KeyOrPosition bool

	positioned  *delay.Record // the key and headers at that position
	limit       int           // 0: HistoryLimit
	targetBytes int64         // 0: TargetBytes
}

func (q *HistoryQuery) validate() error {
	f := &q.Filter
	switch {
	case len(f.identity().names()) != 1:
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

// HistoryLookups supply what a history cannot read from the topics. Each is called only if its answer matters.
type HistoryLookups struct {
	// Store calls use with the incident store, or returns why it cannot. If it is nil, there is no store.
	Store func(ctx context.Context, use func(Incidents) error) error
	// Group returns the members' reports. If it is nil, they are read from the status topic.
	Group func(context.Context) *groupstatus.View
}

// keySearch is the state of one call of History.
type keySearch struct {
	*Service

	query      HistoryQuery
	lookups    HistoryLookups
	snap       *snapshot
	reader     Log
	onProgress Progress
	finished   int64  // the offsets that earlier steps have read
	subject    Filter // the key, or the delay-id of a record without a key
	schedules  *Search[Schedules]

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

// History returns what the sources, the commits, the dead-letter topics, the incident store and the targets say about a key.
// What cannot be read becomes a Gap or NotVerified, unless it is the commits or the sources' offsets.
func (s *Service) History(ctx context.Context, q HistoryQuery, lookups HistoryLookups, onProgress Progress) (*Timeline, error) {
	if err := q.validate(); err != nil {
		return nil, err
	}
	if q.KeyOrPosition {
		if err := s.followPosition(ctx, &q); err != nil {
			return nil, err
		}
	}
	q.limit = cmp.Or(q.limit, HistoryLimit)
	q.targetBytes = cmp.Or(q.targetBytes, TargetBytes)
	// The commits come first, so that the dead letter of each complete record is below the end offsets that are listed later.
	snap, err := s.snapshot(ctx, &Filter{Sources: q.Filter.Sources, Key: q.Filter.Key, KeyPartitionOnly: q.Filter.KeyPartitionOnly, reportsHidden: len(q.Filter.Sources) == 0})
	if err != nil {
		return nil, err
	}
	s.loader.Load(ctx, snap.partitions)
	k := &keySearch{
		Service: s, query: q, lookups: lookups, snap: snap, onProgress: onProgress,
		coverage: map[string][]*coverage{}, topics: map[string]bool{}, gaps: map[GapKind]*Gap{},
	}
	defer func() { k.schedules.Stop() }()
	k.searchSchedules(ctx, q.Filter.Key)
	k.searchSchedules(ctx, q.Filter.Name) // A name that no record has may be a schedule's.
	err = s.withLog(func(log Log) error {
		k.reader = log
		return k.read(ctx)
	})
	if err != nil {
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
func (k *keySearch) searchSchedules(ctx context.Context, name []byte) {
	if name == nil {
		return
	}
	k.schedules.Stop()
	k.schedules = startSearch(ctx, k.config, k.snap.unlisted, Filter{Sources: k.query.Filter.Sources, Key: name}, newKeySchedules)
}

func (k *keySearch) read(ctx context.Context) error {
	sources, err := k.sourceScans(ctx)
	if err != nil {
		return err
	}
	letters, err := k.letterScans(ctx)
	if err != nil {
		return err
	}
	found, err := k.resolve(ctx, sources, letters)
	if err != nil || !found {
		return err
	}
	if k.query.Filter.Key == nil {
		k.searchSchedules(ctx, k.subject.Key)
	}
	if err := k.readAll(ctx, sources, k.readSource); err != nil {
		return err
	}
	k.indexRecords()
	if err := k.readAll(ctx, letters, k.readLetters); err != nil {
		return err
	}
	k.snap.started = slices.Concat(sources, letters) // The basis reports the keys that these scans could not decode.
	k.readStore(ctx)
	k.searchTargets(ctx)
	return nil
}

func (k *keySearch) timeline(events []Event, schedules *Schedules) *Timeline {
	t := &Timeline{Key: k.printedKey, Events: events, Gaps: []Gap{}, Basis: k.snap.describe(), Schedules: schedules}
	if schedules.Any() && t.Key == printed("", "", EncodingMasked) {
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
func (k *keySearch) summary(t *Timeline) string {
	seen := summarize(t.Events)
	schedules := t.Schedules.summary()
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
		return join(". ", seen, notation.HexHint(k.query.Filter.Key), k.subject.numbers.hint())
	}
	return seen
}

func unknownBecause(failure Gap) string {
	if failure.Kind == GapForbidden {
		return "unknown, because the ACLs forbid reading " + firstFew(failure.Places)
	}
	return "unknown, because " + firstFew(failure.Places) + " could not be read"
}

// isSourcePlace reports whether a gap's place is a source or one of its partitions.
func (k *keySearch) isSourcePlace(place string) bool {
	topic, _, _ := strings.Cut(place, "/")
	_, isSource := k.config.SourceFor(topic)
	return isSource
}

// sourceScans returns a scan for each selected source partition, and notes what they leave out.
func (k *keySearch) sourceScans(ctx context.Context) ([]*scan, error) {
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
	for i := range k.config.Sources {
		for _, name := range k.config.Sources[i].Topics {
			wanted := delay.ValidTopic(name) && matchesAny(f.Sources, name)
			if wanted && !slices.ContainsFunc(k.snap.partitions, func(p *Partition) bool { return p.topic == name }) {
				absent = append(absent, name)
			}
		}
	}
	if _, err := k.describeTopics(ctx, absent); err != nil {
		return nil, err
	}
	return k.scansInWindow(ctx, k.snap.partitions)
}

// describeTopics returns those of the topics that can be described, and notes the others as gaps.
func (k *keySearch) describeTopics(ctx context.Context, names []string) (map[string]kafkaadmin.TopicState, error) {
	if len(names) == 0 {
		return nil, nil
	}
	states, err := k.admin.DescribeTopics(ctx, slices.Compact(slices.Sorted(slices.Values(names)))...)
	for name, state := range states {
		if state.Err != nil {
			k.addFailure(name, state.Err)
			delete(states, name)
		}
	}
	return states, err
}

// scansInWindow returns scans that begin at the query's time, or else at the start of the log.
func (k *keySearch) scansInWindow(ctx context.Context, partitions []*Partition) (scans []*scan, err error) {
	var names []string
	for _, p := range partitions {
		names = append(names, p.topic)
	}
	var window map[string]map[int32]kafkaadmin.Bounds
	if k.query.Since.UnixMilli() > 0 && len(names) > 0 {
		// A topic without an answer is read from its start.
		if window, _, err = k.admin.BoundsSince(ctx, k.query.Since, slices.Compact(names)...); err != nil {
			return nil, err
		}
	}
	for _, p := range partitions {
		sc := &scan{viewer: k.snap.viewer, p: p, filter: &k.subject, from: max(p.bounds.Start, window[p.topic][p.number].Start)}
		if sc.followsDeleted() {
			k.addGap(GapDeleted, "Offsets that Kafka has deleted", fmt.Sprintf("%s below %d", p, sc.from))
		}
		scans = append(scans, sc)
	}
	return scans, nil
}

// followsDeleted reports whether Kafka has deleted the offset before the scan's first one.
func (s *scan) followsDeleted() bool { return s.from > 0 && s.from == s.p.bounds.Start }

// matches reports whether a record has the filter's key, or its delay-id if the filter has no key.
func (s *scan) matches(ctx context.Context, rec *delay.Record) bool {
	if id := s.filter.ID; id != nil {
		return s.p.position(id.First.Offset) == id.First && s.filter.hasID(rec)
	}
	s.filter.numbers.note(ctx, rec)
	return s.filter.hasKey(rec.Key) || s.hasDecodedKey(ctx, rec)
}

// each calls visit with the records of the scan's range, without interpreting them, until visit returns false.
func (s *scan) each(ctx context.Context, visit func(*delay.Record) bool) error {
	counted := s.from
	_, err := s.p.read(ctx, s.log, s.from, s.p.end, func(records []delay.Record, next int64) bool {
		s.progress.read.Add(next - counted)
		counted = next
		for i := range records {
			if !visit(&records[i]) {
				return false
			}
		}
		return true
	})
	return err
}

// readAll calls read for each scan. A partition that fails becomes a gap.
func (k *keySearch) readAll(ctx context.Context, scans []*scan, read func(context.Context, *scan) error) error {
	before := k.finished
	report := func(read, total int64) {
		k.finished = before + total
		if k.onProgress != nil {
			k.onProgress(before+read, before+total)
		}
	}
	return runAll(ctx, k.reader, scans, k.capacity, k.parallel, report, func(ctx context.Context, sc *scan) error {
		if k.isForbidden(sc.p.topic) { // Each partition would take seconds to fail.
			return nil
		}
		err := read(ctx, sc)
		k.mu.Lock()
		defer k.mu.Unlock()
		switch {
		case err == nil:
			k.topics[sc.p.topic] = true
		case connection.IsForbidden(err):
			k.addFailure(sc.p.topic, err)
		default:
			k.addFailure(sc.p.String(), err)
		}
		return context.Cause(ctx)
	})
}

func (k *keySearch) isForbidden(topic string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	g := k.gaps[GapForbidden]
	return g != nil && slices.Contains(g.Places, topic)
}

// addGap notes something that was not seen. The gaps of one kind share the first one's detail.
func (k *keySearch) addGap(kind GapKind, detail string, places ...string) {
	if k.gaps[kind] == nil {
		k.gaps[kind] = &Gap{Kind: kind, Detail: detail}
	}
	k.gaps[kind].Places = append(k.gaps[kind].Places, places...)
}

func (k *keySearch) addFailure(place string, err error) {
	switch {
	case connection.IsForbidden(err):
		k.addGap(GapForbidden, "Topics that the ACLs forbid: grant Read on them", place)
	case errors.Is(err, connection.ErrUnknownTopic):
		k.addGap(GapMissing, "Topics that do not exist", place)
	default:
		k.addGap(GapUnreadable, "Partitions that could not be read: "+err.Error(), place)
	}
}

func (k *keySearch) addLimitGap(topic string) {
	k.addGap(GapLimit, fmt.Sprintf("All but the key's newest %d source records and %[1]d dead letters: "+
		"scheduler pending list and scheduler dlq list find older ones", k.query.limit), topic)
}
