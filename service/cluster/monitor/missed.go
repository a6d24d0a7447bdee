package monitor

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/scheduler"
)

const (
	// The times between two polls of a topic: normally, while it is followed, and while records wait or the search is behind.
	missedInterval = 5 * time.Second
	followInterval = time.Second
	urgentInterval = 100 * time.Millisecond

	missedTimeout = 30 * time.Second
	// accessInterval is how long an answer about the Write ACL is trusted.
	accessInterval = time.Minute
)

// namedRecords is the part of the scheduler that the missedMonitor uses.
type namedRecords interface {
	SurveyNames(yield func(scheduler.NameSurvey) bool)
	SearchReadsOn()
	Holders(ctx context.Context, topic string, partition int32, names []scheduler.KeyedName) []int64
	CancelHolders(ctx context.Context, topic string, partition int32, holders map[int64]scheduler.KeyedName, change []byte) error
}

// missedMonitor repairs cancels and replacements that went to another partition than their pending record, and reports those that
// it cannot repair.
//
// Only a record's owner knows whether it is pending. So every member with named records samples all of the topic's partitions. If
// one partitioner explains the sample and the member's own records, no key has two partitions. Otherwise the member follows the
// whole topic, looks each name up among its pending records, and cancels by position those that are provably older. It also
// asks the other members to do so, because their samples may have overlooked what it has seen.
//
// Commits say how far the search has got. A new owner follows the topic from there to its end, and only then returns to samples.
//
// Only the goroutine of run may use the fields, except for wake and reported.
type missedMonitor struct {
	records  namedRecords
	appender kafkaio.Appender
	source   func(topic string) scheduler.Source
	log      *zap.Logger
	wake     chan struct{} // capacity 1; see scheduler.Options.SearchSoon

	reader   sourceReader
	topics   map[string]*watchedTopic
	polls    int
	reported atomic.Pointer[[]kafkaio.Trouble]
}

// watchedTopic is a source topic in which this process has, or may soon have, pending records with a delay-name.
type watchedTopic struct {
	name string
	own  map[int32]*ownPartition
	// pending covers the named records of the own partitions. read covers what their loops have read since the topic's last poll.
	pending, read decide.Placements
	// misfitAt has, by partitioner, the newest timestamp of a cancel or named record that it does not explain.
	misfitAt [decide.KnownPartitioners]int64
	count    int32   // the topic's partition count
	assigned []int32 // this process's partitions, also those that are not in own because they are being rebuilt

	resumesNow  bool  // a partition has begun to resume since the last poll
	awaitedFrom int64 // the oldest search from which a partition will resume once it is rebuilt, or math.MaxInt64
	readFrom    int64 // while it is followed, the timestamp from which the tails have skipped nothing

	requestedAt int64     // the latest time in a search request that was read
	askedFor    int64     // the latest time in those that this process has written
	askedAt     time.Time // when it last tried

	polledAt time.Time // before the last poll asked for the bounds
	open     []int32   // the partitions that had an open transaction then
	stamps   []int64   // by partition, the newest broker's timestamp that was read
	latest   int64     // the newest of those at the last release
	latestAt time.Time // when that was first seen

	access    access
	accessAt  time.Time
	following bool
	strayed   bool // it is followed because of strays, and that was logged
	behind    bool // the last poll ran out of time while following
	failed    bool // a partition could not be read since the last complete pass
	tails     map[int32]tail
	newest    int64      // the newest timestamp of the requests that were read
	sent      []*suspect // those whose records may have been sent
}

// ownPartition is a partition that is assigned to this process.
type ownPartition struct {
	scheduler.NameSurvey

	stable int64 // its last stable offset at the last poll
	// resuming is true until the search has read on from an earlier owner's, or from one that was interrupted.
	resuming bool
	// followed is true if the topic's tails and unsearched cover all records since Search.Through, and whole if they cover all since
	// the oldest named one.
	followed, whole bool
	// unsearched covers records that requests may have passed without a lookup. The search must go back to the oldest.
	unsearched decide.Placements
	suspects   []*suspect
}

func newMissedMonitor(records namedRecords, appender kafkaio.Appender, source func(string) scheduler.Source, log *zap.Logger) *missedMonitor {
	return &missedMonitor{records: records, appender: appender, source: source, log: log, wake: make(chan struct{}, 1), topics: map[string]*watchedTopic{}}
}

func (m *missedMonitor) troubles() []kafkaio.Trouble {
	if list := m.reported.Load(); list != nil {
		return *list
	}
	return nil
}

// run polls until ctx ends. It sends no request while this process has no pending record with a delay-name.
func (m *missedMonitor) run(ctx context.Context, r sourceReader, interval time.Duration) {
	m.reader = r
	timer := time.NewTimer(interval)
	defer timer.Stop()
	allAt := time.Now().Add(interval)
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		case <-wait.Reset(timer, m.pause(time.Until(allAt))):
		}
		all := !time.Now().Before(allAt)
		limited, cancel := wait.WithTimeout(ctx, missedTimeout)
		m.poll(limited, all)
		cancel()
		if all {
			allAt = time.Now().Add(interval)
		}
		m.report()
	}
}

// pause returns the time until the next poll, which is at most longest.
func (m *missedMonitor) pause(longest time.Duration) time.Duration {
	for _, t := range m.topics {
		switch {
		case t.waiting(), t.behind, t.resumesNow:
			longest = min(longest, urgentInterval)
		case t.following:
			longest = min(longest, followInterval)
		}
	}
	return max(longest, 0)
}

// poll searches the topics with named records. Unless all is true, it leaves out those that are neither followed nor waited for.
func (m *missedMonitor) poll(ctx context.Context, all bool) {
	m.polls++
	m.survey(time.Now())
	var active []string
	for name, t := range m.topics {
		// Partitions that resume together share one pass.
		isDue := all || t.following || t.resumesNow && !t.rebuilding()
		if t.waiting() || t.pending.Any && isDue {
			active = append(active, name)
			t.resumesNow = false
			t.polledAt = time.Now()
		}
	}
	if len(active) == 0 {
		return
	}
	for _, name := range active {
		m.releaseIfUnrepairable(ctx, m.topics[name])
	}
	bounds, err := m.reader.bounds(ctx, time.Time{}, active)
	if err != nil {
		m.log.Debug("the ends of the sources cannot be read", zap.Error(err))
		return
	}
	for name, partitions := range bounds {
		m.topics[name].observeBounds(partitions)
	}
	samples := m.readTails(ctx, bounds)
	for name, partitions := range bounds {
		m.judge(ctx, m.topics[name], samples[name], partitions)
	}
	// Following takes longest, so it comes after the other topics' records are released.
	for name, partitions := range bounds {
		if t := m.topics[name]; t.following {
			m.askOthers(ctx, t)
			m.follow(ctx, t, partitions)
		}
	}
}

// survey updates m.topics from this process's partitions.
func (m *missedMonitor) survey(now time.Time) {
	surveys := map[string][]scheduler.NameSurvey{}
	for s := range m.records.SurveyNames {
		surveys[s.Topic] = append(surveys[s.Topic], s)
		if m.topics[s.Topic] == nil && (s.Pending.Any || s.Read.Any || s.Waiting) {
			m.topics[s.Topic] = &watchedTopic{name: s.Topic, tails: map[int32]tail{}}
		}
	}
	for name, t := range m.topics {
		t.update(surveys[name], now)
		isNeeded := t.pending.Any || t.waiting() || t.rebuilding()
		if !isNeeded && len(t.sent) == 0 {
			delete(m.topics, name)
		}
	}
}

func (t *watchedTopic) update(surveys []scheduler.NameSurvey, now time.Time) {
	t.sent = slices.DeleteFunc(t.sent, func(s *suspect) bool { return now.Sub(s.sent) >= missedReportedFor })
	before := t.own
	t.own = map[int32]*ownPartition{}
	t.pending = decide.Placements{}
	t.assigned = nil
	t.awaitedFrom = math.MaxInt64
	for _, s := range surveys {
		t.assigned = append(t.assigned, s.Partition)
		if !s.Ready {
			if s.Search.Through != 0 {
				t.awaitedFrom = min(t.awaitedFrom, s.Search.Through)
			}
			continue
		}
		p := before[s.Partition]
		if p == nil || s.First {
			p = new(ownPartition)
		}
		if s.Search.Through != 0 && (s.First || s.Waiting) {
			p.resuming = true
			t.resumesNow = true
		}
		t.own[s.Partition] = p
		p.NameSurvey = s
		t.pending.Add(s.Pending)
		t.read.Add(s.Read)
		// A loop reads records late in a rebuild, behind a full index or behind an open transaction.
		hasNewNames := s.Read.Any && (s.First || s.Pending.Newest >= s.Read.Oldest)
		if hasNewNames && s.Read.Oldest+brokerSkew < t.newest {
			p.goBack(s.Read.Oldest)
		}
		if !s.Pending.Any {
			for _, ended := range p.suspects {
				t.end(ended, now)
			}
			*p = ownPartition{NameSurvey: s}
		}
	}
	if !t.pending.Any {
		t.following = false
		t.behind = false
		t.resumesNow = false
	}
}

func (t *watchedTopic) rebuilding() bool { return len(t.own) < len(t.assigned) }

// named returns the own partitions that have named records, in order.
func (t *watchedTopic) named() []*ownPartition {
	var list []*ownPartition
	for _, number := range slices.Sorted(maps.Keys(t.own)) {
		if p := t.own[number]; p.Pending.Any {
			list = append(list, p)
		}
	}
	return list
}

func (t *watchedTopic) waiting() bool {
	for _, p := range t.own {
		if p.Waiting {
			return true
		}
	}
	return false
}

// goBack makes the search read the topic again from a timestamp.
func (p *ownPartition) goBack(to int64) { p.unsearched.Add(decide.Placements{Any: true, Oldest: to}) }

// release lets the waiting records go, and gives the next commits a search unless that is zero.
func (p *ownPartition) release(search offset.CancelSearch) {
	p.Searched(search)
	p.Waiting = false
	p.resuming = false
}

// searched returns how far the search for a partition has got, after a poll that has reached the ends of the topic.
func (t *watchedTopic) searched(p *ownPartition) offset.CancelSearch {
	if !p.Pending.AppendTime {
		return offset.CancelSearch{}
	}
	through := t.brokerTime()
	for _, number := range t.open {
		through = min(through, t.stamps[number]-brokerSkew)
	}
	undone := t.firstUndone(p)
	through = min(max(through, p.Search.Through), undone, p.At)
	search := offset.CancelSearch{Through: max(through, p.Pending.Oldest), Whole: p.whole}
	if undone == math.MaxInt64 && len(t.open) == 0 {
		search.Quiet = max(p.At-search.Through, 0)
	}
	return search
}

// brokerTime returns a time that every broker's clock had reached when the last poll began.
func (t *watchedTopic) brokerTime() int64 {
	if latest := slices.Max(t.stamps); latest > t.latest {
		t.latest = latest
		t.latestAt = time.Now()
	}
	if t.polledAt.Sub(t.latestAt) > brokerSkew*time.Millisecond {
		return t.latest + 1
	}
	return t.latest - brokerSkew
}

// firstUndone returns the timestamp of the first request that the next owner must read again, or math.MaxInt64: its record is still
// pending, or the other members have not been told of it.
func (t *watchedTopic) firstUndone(p *ownPartition) int64 {
	first := int64(math.MaxInt64)
	if !t.following { // Nothing can be repaired. If that changes, the search is not whole and goes back.
		return first
	}
	if t.hasNews() {
		first = t.strayAt()
	}
	for _, s := range p.suspects {
		first = min(first, s.timestamp)
	}
	return first
}

// observe notes which partitioners do not explain some cancels or named records.
func (t *watchedTopic) observe(p decide.Placements) {
	t.requestedAt = max(t.requestedAt, p.RequestedAt)
	for by := range delay.Partitioner(decide.KnownPartitioners) {
		if !p.Fit(by, t.count) {
			t.misfitAt[by] = max(t.misfitAt[by], p.Newest)
		}
	}
}

// explained reports whether one partitioner explains the own named records, and all requests that are newer than any of them.
func (t *watchedTopic) explained() bool {
	for by := range delay.Partitioner(decide.KnownPartitioners) {
		if t.pending.Fit(by, t.count) && t.misfitAt[by] <= t.pending.Oldest {
			return true
		}
	}
	return !t.pending.Any
}

// strayAt returns the timestamp of the newest request that is not placed like the own named records.
func (t *watchedTopic) strayAt() int64 {
	var times []int64
	for by := range delay.Partitioner(decide.KnownPartitioners) {
		if t.pending.Fit(by, t.count) {
			times = append(times, t.misfitAt[by])
		}
	}
	if len(times) == 0 {
		times = t.misfitAt[:]
	}
	return slices.Min(times) // The others fit by chance.
}

// hasStrays reports whether this member or another has noticed a request that may have missed an own record.
func (t *watchedTopic) hasStrays() bool {
	return !t.explained() || t.pending.Any && t.requestedAt > t.pending.Oldest
}

// judge decides from a topic's sample whether to follow it. Unless it does, it releases the waiting records.
func (m *missedMonitor) judge(ctx context.Context, t *watchedTopic, s sample, bounds map[int32]kafkaadmin.Bounds) {
	strays := t.hasStrays()
	resuming := t.count > 1 && slices.ContainsFunc(t.named(), func(p *ownPartition) bool { return p.resuming })
	awaits := t.following && t.awaitedFrom != math.MaxInt64 // Samples would leave gaps, and cost each further partition a pass.
	follow := (strays || resuming || awaits) && m.mayRepair(ctx, t)
	if follow && !t.following {
		t.readFrom = math.MaxInt64
		for number, b := range bounds {
			t.tails[number] = tail{next: b.Stable, poll: t.tails[number].poll}
		}
	}
	sampled := !t.following && !s.incomplete
	t.following = follow
	if follow {
		m.cover(t)
		return
	}
	t.behind = false
	t.strayed = false
	for _, p := range t.own {
		if strays && p.unsearched.Any {
			t.sampleAgain()
		}
		p.unsearched = decide.Placements{}
		p.followed = false
		p.whole = false
		if sampled {
			p.release(t.searched(p))
		}
	}
	m.check(ctx, t, s.requests)
}

// cover says from where a followed topic must be read: from each partition's last search, or after a stray from its oldest named record.
func (m *missedMonitor) cover(t *watchedTopic) {
	strays := t.hasStrays()
	if strays && !t.strayed {
		m.log.Info("no single partitioner explains the named records and cancels: searching all partitions for missed cancels",
			zap.String("topic", t.name), zap.Time("oldest_record", time.UnixMilli(t.pending.Oldest)))
	}
	t.strayed = strays
	for _, p := range t.named() {
		if !p.followed && p.Search.Through != 0 {
			p.whole = p.Search.Whole
			p.goBack(p.Search.Through)
		}
		p.followed = true
		if strays && !p.whole {
			p.whole = true
			p.goBack(p.Pending.Oldest)
		}
	}
}

// releaseIfUnrepairable releases a topic's waiting records at once if no repair is possible.
func (m *missedMonitor) releaseIfUnrepairable(ctx context.Context, t *watchedTopic) {
	if !t.waiting() || m.mayRepair(ctx, t) {
		return
	}
	for _, p := range t.own {
		p.release(offset.CancelSearch{})
	}
}

// mayRepair reports whether this process may write to a topic, and has records there whose age can be proved. While the brokers do not
// answer, it assumes the former.
func (m *missedMonitor) mayRepair(ctx context.Context, t *watchedTopic) bool {
	if !t.pending.AppendTime {
		return false
	}
	if time.Since(t.accessAt) < accessInterval {
		return !t.access.denied
	}
	a, err := m.reader.access(ctx, t.name)
	if err != nil {
		m.log.Debug("a source cannot be described", zap.String("topic", t.name), zap.Error(err))
		return !t.access.denied
	}
	t.access = a
	t.accessAt = time.Now()
	return !a.denied
}
