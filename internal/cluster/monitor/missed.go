package monitor

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cluster/placement"
	"delay-scheduler/internal/cluster/sourcelog"
	"delay-scheduler/kafka"
	"delay-scheduler/scheduler"
)

const (
	missedInterval = 4 * time.Second
	missedTimeout  = 30 * time.Second
	// missedSettle is how long to wait before searching for cancels that went to the wrong partition. A producer may send one
	// cancel to several partitions, and the one in the right partition needs time to arrive and take effect.
	missedSettle = time.Second
	// One poll reads the last tailOffsets records of each of at most maxTails partitions.
	tailOffsets, maxTails = 256, 16
	// maxSuspectBytes limits the memory, per topic, for cancels that may have gone to the wrong partition. Each cancel counts as
	// the size of its key and delay-name, plus suspectBytes of overhead.
	maxSuspectBytes, suspectBytes = 256 << 10, 128
	// maxProven is how many wrong-partition cancels are confirmed per topic. Confirming one costs a fetch, and this many are
	// enough to diagnose the cause.
	maxProven = 16
	// missedReportedFor is how long the health check keeps reporting a cancel that went to the wrong partition, counted from when
	// its record was sent.
	missedReportedFor = 10 * time.Minute
)

// sourceReader reads source topics for the missedMonitor.
type sourceReader interface {
	// bounds omits the topics whose bounds cannot be read.
	bounds(ctx context.Context, topics []string) (map[string]map[int32]kafka.Bounds, error)
	// sample calls yield with the first records at offsets [from, below).
	sample(ctx context.Context, topic string, partition int32, from, below int64, yield func(*delay.Record)) error
	// progress returns the progress of a record's partition.
	progress(ctx context.Context, source scheduler.Source, at delay.Position) sourcelog.Progress
}

// missedMonitor finds cancels and replacements that went to another partition than their pending record.
//
// The owner of the cancel's partition cannot tell it from a cancel that came too late. So every member reads the newest records
// of all the topic's partitions, and looks for their delay-names among its own pending records. It then fetches the pending
// record and compares the keys, so no match is reported by mistake. On a busy topic it sees only a sample.
//
// Only the goroutine of run may use the fields, except for the atomic field "reported".
type missedMonitor struct {
	partitions func(yield func(scheduler.PartitionStatus) bool)
	holders    func(ctx context.Context, topic string, partition int32, names []scheduler.KeyedName) []int64
	source     func(topic string) scheduler.Source
	log        *zap.Logger

	topics   map[string]*watchedTopic
	polls    int
	reported atomic.Pointer[[]scheduler.Trouble]
}

// watchedTopic is a source topic in which this process has pending records with a delay-name.
type watchedTopic struct {
	name     string
	named    []int32 // this process's partitions that have pending records with a delay-name
	count    int32   // the topic's partition count
	tails    map[int32]tail
	suspects []suspect
}

// tail holds the offset up to which a partition was searched for cancels, and the number of the poll that searched it.
type tail struct {
	next int64
	poll int
}

// request is a cancel, or a record with a delay-name. It should cancel or replace the earlier pending record that has the same
// key and delay-name.
type request struct {
	scheduler.KeyedName

	at        delay.Position
	timestamp int64
	kind      delay.EffectKind
}

// suspect is a cancel or replacement that may have missed its record: a record with the same delay-name is still pending in
// another partition.
type suspect struct {
	request

	record delay.Position
	proven bool      // a fetch has confirmed that the pending record has the cancel's key and is older than the cancel
	due    time.Time // the pending record's due time; set only if proven is true
	sent   time.Time // when the record was first found to be due and no longer pending
}

func (m *missedMonitor) troubles() []scheduler.Trouble {
	if list := m.reported.Load(); list != nil {
		return *list
	}
	return nil
}

// run polls until ctx ends. It sends no request while this process has no pending record with a delay-name.
func (m *missedMonitor) run(ctx context.Context, r sourceReader, interval time.Duration) {
	m.topics = map[string]*watchedTopic{}
	for wait.Sleep(ctx, interval) {
		limited, cancel := wait.WithTimeout(ctx, missedTimeout)
		m.poll(limited, r)
		cancel()
		var list []scheduler.Trouble
		for _, t := range m.topics {
			if detail := t.describe(); detail != "" {
				list = append(list, scheduler.Trouble{Reason: reasonMissedCancel, Subject: t.name, Detail: detail})
			}
		}
		m.reported.Store(&list)
	}
}

func (m *missedMonitor) poll(ctx context.Context, r sourceReader) {
	m.polls++
	active := m.watch(time.Now())
	if len(active) == 0 {
		return
	}
	bounds, err := r.bounds(ctx, active)
	if err != nil || !wait.Sleep(ctx, missedSettle) {
		m.log.Debug("the ends of the sources cannot be read", zap.Error(err))
		return
	}
	for st := range m.partitions {
		// Skip a topic until this process has read its partitions to the end: an unread cancel may be in the right partition.
		if (st.NameBytes > 0 || st.Rebuilding) && st.Position < bounds[st.Topic][st.Partition].Stable {
			delete(bounds, st.Topic)
		}
	}
	requests := m.readTails(ctx, r, bounds)
	for name, partitions := range bounds {
		t := m.topics[name]
		t.count = int32(len(partitions))
		m.lookUp(ctx, t, requests[name], time.Now())
		m.verify(ctx, r, t)
	}
}

// watch updates m.topics from this process's partitions. It returns the topics in which this process has pending records with a
// delay-name.
func (m *missedMonitor) watch(now time.Time) []string {
	named := map[string][]int32{}
	local := map[delay.Position]bool{}
	for st := range m.partitions {
		if st.NameBytes > 0 {
			named[st.Topic] = append(named[st.Topic], st.Partition)
		}
		if t := m.topics[st.Topic]; t != nil && len(t.suspects) > 0 {
			local[delay.Position{Topic: st.Topic, Partition: st.Partition}] = true
		}
	}
	for name := range named {
		if m.topics[name] == nil {
			m.topics[name] = &watchedTopic{name: name, tails: map[int32]tail{}}
		}
	}
	for name, t := range m.topics {
		if slices.ContainsFunc(named[name], func(p int32) bool { return !slices.Contains(t.named, p) }) {
			// One more of our partitions has records with a delay-name. Cancels that were already searched may match those, so
			// search again.
			for p, was := range t.tails {
				t.tails[p] = tail{poll: was.poll}
			}
		}
		t.named = named[name]
		t.keep(func(s *suspect) bool {
			switch {
			case !s.sent.IsZero():
				return now.Sub(s.sent) < missedReportedFor
			case slices.Contains(t.named, s.record.Partition):
				return true
			}
			return local[delay.Position{Topic: name, Partition: s.record.Partition}] && s.end(now)
		})
		if len(t.named)+len(t.suspects) == 0 {
			delete(m.topics, name)
		}
	}
	return slices.Collect(maps.Keys(named))
}

// keep filters the topic's suspected wrong-partition cancels, keeping those for which wanted returns true. wanted may modify its
// argument.
func (t *watchedTopic) keep(wanted func(*suspect) bool) {
	var kept []suspect
	for _, s := range t.suspects {
		if wanted(&s) {
			kept = append(kept, s)
		}
	}
	t.suspects = kept
}

// end notes that the record which this cancel or replacement was meant for is no longer pending. It returns true if that record
// was due, and so may have been sent by mistake.
func (s *suspect) end(now time.Time) bool {
	s.sent = now
	return s.proven && !now.Add(wall.Offset()).Before(s.due)
}

// readTails returns the newest cancels and replacements, by topic. It reads at most maxTails partitions, beginning with those
// that were read longest ago.
func (m *missedMonitor) readTails(ctx context.Context, r sourceReader, bounds map[string]map[int32]kafka.Bounds) map[string][]request {
	var unread []delay.Position
	for name, partitions := range bounds {
		for p, b := range partitions {
			next := m.topics[name].tails[p].next
			if next > b.Stable { // The log was truncated, or the topic recreated.
				next = 0
			}
			if from := max(next, b.Start, b.Stable-tailOffsets); from < b.Stable {
				unread = append(unread, delay.Position{Topic: name, Partition: p, Offset: from})
			}
		}
	}
	slices.SortFunc(unread, func(a, b delay.Position) int {
		return cmp.Compare(m.topics[a.Topic].tails[a.Partition].poll, m.topics[b.Topic].tails[b.Partition].poll)
	})
	requests := map[string][]request{}
	for _, from := range unread[:min(len(unread), maxTails)] {
		next := bounds[from.Topic][from.Partition].Stable
		err := r.sample(ctx, from.Topic, from.Partition, from.Offset, next, func(rec *delay.Record) {
			if e := delay.EffectOf(rec); e.Name != nil && !e.Copy {
				requests[from.Topic] = append(requests[from.Topic], request{
					KeyedName: scheduler.KeyedName{Key: bytes.Clone(rec.Key), Name: bytes.Clone(e.Name)},
					at:        delay.Position{Topic: from.Topic, Partition: from.Partition, Offset: rec.Offset}, timestamp: rec.Timestamp, kind: e.Kind,
				})
			}
		})
		if err != nil {
			m.log.Debug("a source cannot be searched for missed cancels", zap.Stringer("from", from), zap.Error(err))
			next = from.Offset
		}
		m.topics[from.Topic].tails[from.Partition] = tail{next, m.polls}
	}
	return requests
}

// lookUp finds the cancels and replacements whose delay-name is pending in another partition, and adds them to t.suspects. It
// also removes older entries whose record is no longer pending, unless that record may have been sent by mistake.
func (m *missedMonitor) lookUp(ctx context.Context, t *watchedTopic, requests []request, now time.Time) {
	names := make([]scheduler.KeyedName, len(requests))
	for i := range requests {
		names[i] = requests[i].KeyedName
	}
	for _, p := range t.named {
		open := func(s *suspect) bool { return s.record.Partition == p && s.sent.IsZero() }
		asked := slices.Clip(names)
		for i := range t.suspects {
			if s := &t.suspects[i]; open(s) {
				asked = append(asked, s.KeyedName)
			}
		}
		if len(asked) == 0 {
			continue
		}
		offsets := m.holders(ctx, t.name, p, asked)
		if offsets == nil {
			continue
		}
		rest := offsets[len(requests):]
		t.keep(func(s *suspect) bool {
			if !open(s) {
				return true
			}
			at := rest[0]
			rest = rest[1:]
			if at < 0 {
				return s.end(now)
			}
			// If the delay-name is now at another offset, the pending record was either copied or replaced. Mark the suspect as
			// unconfirmed, so that the method verify fetches the new record and finds out which.
			s.proven = s.proven && at == s.record.Offset
			s.record.Offset = at
			return true
		})
		for i, req := range requests {
			if offsets[i] >= 0 && req.at.Partition != p {
				t.suspects = append(t.suspects, suspect{request: req, record: delay.Position{Topic: t.name, Partition: p, Offset: offsets[i]}})
			}
		}
		t.trim()
	}
}

// trim limits the list of cancels that may have gone to the wrong partition: one for each pending record, within maxSuspectBytes.
// It keeps the confirmed ones first, and then the newest, because a cancel applies only to older records.
func (t *watchedTopic) trim() {
	unproven := slices.DeleteFunc(slices.Clone(t.suspects), func(s suspect) bool { return s.proven })
	slices.SortStableFunc(unproven, func(a, b suspect) int { return cmp.Compare(b.timestamp, a.timestamp) })
	t.suspects = append(t.proven(), unproven...)
	size := 0
	seen := map[delay.Position]bool{}
	t.keep(func(s *suspect) bool {
		if seen[s.record] || size >= maxSuspectBytes {
			return false
		}
		seen[s.record] = true
		size += len(s.Key) + len(s.Name) + suspectBytes
		return true
	})
}

// verify confirms suspected wrong-partition cancels by fetching the pending record that each seems meant for. It drops a suspect
// if that record has another key, or is not older than the cancel.
func (m *missedMonitor) verify(ctx context.Context, r sourceReader, t *watchedTopic) {
	source := m.source(t.name)
	parser := delay.NewParser(t.name, source.Rules)
	left := maxProven - len(t.proven())
	t.keep(func(s *suspect) bool {
		if s.proven || left <= 0 {
			return true
		}
		left--
		err := r.sample(ctx, t.name, s.record.Partition, s.record.Offset, s.record.Offset+1, func(rec *delay.Record) {
			req := sourcelog.Judge(source, parser, rec, r.progress(ctx, source, s.record))
			s.proven = bytes.Equal(rec.Key, s.Key) && sourcelog.OriginOf(rec).Timestamp < s.timestamp
			s.due = time.UnixMilli(req.Due)
		})
		return s.proven || err != nil
	})
}

func (t *watchedTopic) proven() []suspect {
	return slices.DeleteFunc(slices.Clone(t.suspects), func(s suspect) bool { return !s.proven })
}

// describe returns the health message about the topic's missed cancels, or "" if there are none. The message has no record key or
// delay-name, because those may be confidential.
func (t *watchedTopic) describe() string {
	misses := t.proven()
	if len(misses) == 0 {
		return ""
	}
	var pairs []placement.Pair
	for _, s := range misses {
		pairs = append(pairs, placement.Pair{Key: s.Key, A: s.record.Partition, B: s.at.Partition})
	}
	// Prefer an example that the operator can still cancel.
	s := misses[max(slices.IndexFunc(misses, func(s suspect) bool { return s.sent.IsZero() }), 0)]
	what := "cancel"
	state := "is still pending"
	if s.kind == delay.Replaces {
		what = "replacement"
	}
	if !s.sent.IsZero() {
		state = "may have been sent"
	}
	return fmt.Sprintf("%s, so cancels and replacements miss their records: the %s at %s was meant for %s, which %s. "+
		"Others are likely: see docs/guides/producers.md#missed-cancels", placement.Cause(pairs, t.count), what, s.at, s.record, state)
}
