package pending

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
)

// transactionWait is how long a history waits for the open transactions of all dead-letter topics. A scheduler's end sooner.
const transactionWait = 2 * time.Second

// letter is a dead letter of the key.
type letter struct {
	delay.Letter

	at       delay.Position
	of       *keyRecord           // the source record that the scheduler dead-lettered, if it was seen
	incident *deadletter.Incident // nil if the store was not read, or lacks it
	replays  []deadletter.Replay  // those that the store knows to have sent it
}

// coverage says for which period a partition of a dead-letter topic was read.
type coverage struct {
	sc    *scan
	read  bool  // the scan has reached the end of the log
	since int64 // every dead letter from this time on was seen, in epoch ms
}

// letterScans returns a scan for each partition of the dead-letter topics. It selects all partitions even for a search in
// the key's partition, because "sent" depends on the absence of a dead letter.
func (k *keySearch) letterScans(ctx context.Context) ([]*scan, error) {
	names, err := k.letterTopics(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := k.describeTopics(ctx, names)
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	names = slices.Sorted(maps.Keys(topics))
	logs, _, err := k.admin.AllBounds(ctx, names...)
	if err != nil {
		return nil, err
	}
	incomplete := k.compacted(ctx, names)
	deadline := time.Now().Add(transactionWait)
	var partitions []*Partition
	for _, name := range names {
		bounds, complete := k.settledBounds(ctx, name, logs[name], deadline)
		incomplete[name] = incomplete[name] || !complete
		for _, n := range slices.Sorted(maps.Keys(bounds)) {
			partitions = append(partitions, &Partition{topic: name, id: topics[name].ID, number: n, bounds: bounds[n], end: bounds[n].Stable})
		}
	}
	scans, err := k.scansInWindow(ctx, partitions)
	for _, sc := range scans {
		if !incomplete[sc.p.topic] {
			k.coverage[sc.p.topic] = append(k.coverage[sc.p.topic], &coverage{sc: sc})
		}
	}
	return scans, err
}

// letterTopics names the sources' dead-letter topics and, without a source filter, those that only consumers write.
func (k *keySearch) letterTopics(ctx context.Context) (names []string, err error) {
	for _, p := range k.snap.partitions {
		names = append(names, p.source.Rules.DeadLetter(p.topic))
	}
	if len(k.query.Filter.Sources) > 0 {
		return names, nil
	}
	listed, err := inspect.Topics(ctx, k.admin, setup.DeadLetterNames(k.config))
	for _, name := range slices.Concat(inspect.TopicNames(listed), k.config.DeadLetters.Topics) {
		if delay.ValidTopic(name) && k.config.IsDeadLetter(name) {
			names = append(names, name)
		}
	}
	return names, err
}

// compacted returns the topics whose settings say that a key's later dead letter may have removed an earlier one.
func (k *keySearch) compacted(ctx context.Context, names []string) map[string]bool {
	found := map[string]bool{}
	configs, _ := k.admin.AllTopicConfigs(ctx, names...) // Reading the settings needs an ACL that a history does not ask for.
	for name, settings := range configs {
		if strings.Contains(settings["cleanup.policy"].Value, "compact") {
			k.addGap(GapCompacted, "Dead letters that compaction has removed", name)
			found[name] = true
		}
	}
	return found
}

// settledBounds waits for a topic's leaders and open transactions, and reports whether all its records can then be read.
func (k *keySearch) settledBounds(ctx context.Context, topic string, bounds map[int32]kafkaadmin.Bounds, deadline time.Time) (map[int32]kafkaadmin.Bounds, bool) {
	settled := bounds != nil
	for _, b := range bounds {
		settled = settled && b.Stable == b.End
	}
	if settled {
		return bounds, true
	}
	bounds, hidden, err := k.stableBounds(ctx, topic, time.Until(deadline))
	if err != nil {
		k.addFailure(topic, err)
		return nil, false
	}
	if !hidden.IsZero() {
		k.addGap(GapTransaction, "Dead letters behind an open transaction", hidden.String())
	}
	return bounds, hidden.IsZero()
}

// readLetters adds the key's dead letters in one partition.
func (k *keySearch) readLetters(ctx context.Context, sc *scan) error {
	since := int64(math.MinInt64)
	if sc.followsDeleted() {
		since = math.MaxInt64
	} else if sc.from > 0 {
		since = k.query.Since.UnixMilli()
	}
	err := sc.each(ctx, func(rec *delay.Record) bool {
		// Deleted dead letters are older than the first that is left. A producer's timestamp may be that of the failed record.
		if since == math.MaxInt64 && hasWriteTime(rec) {
			since = max(delay.ReadLetter(rec).Died, rec.Timestamp) + k.config.Clock.MaxSkew.Milliseconds()
		}
		k.takeLetter(ctx, sc, rec)
		return sc.filterErr == nil
	})
	err = cmp.Or(err, sc.filterErr)
	if err != nil {
		return err
	}
	for _, c := range k.coverage[sc.p.topic] {
		if c.sc == sc {
			c.read = true
			c.since = since
		}
	}
	return nil
}

func hasWriteTime(rec *delay.Record) bool { return rec.AppendTime || delay.Dated(rec) }

func (k *keySearch) takeLetter(ctx context.Context, sc *scan, rec *delay.Record) {
	id := k.subject.ID
	matches := sc.matches(ctx, rec)
	mayLackKey := id != nil || rec.Value == nil // The substitute for an oversized dead letter drops a long key.
	candidate := rec.Key == nil && mayLackKey
	if !matches && !candidate {
		return
	}
	l := &letter{Letter: k.mask.Letter(rec), at: sc.p.position(rec.Offset)}
	follows := delayIDOf(rec)
	if id != nil {
		matches = follows == id.String() || readAt(&l.Letter) == id.First
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if matches || k.recordOf(l) != nil {
		k.markReceived(follows)
		k.addLetter(l)
	}
}

// readAt returns the position at which a dead letter's writer read the record, as far as the headers say.
func readAt(l *delay.Letter) delay.Position {
	for _, at := range []delay.Position{l.Pointer, l.Previous} {
		if !at.IsZero() && at.Offset >= 0 {
			return at
		}
	}
	return l.Born
}

// recordOf returns the source record of which the scheduler wrote a dead letter, or nil.
func (k *keySearch) recordOf(l *letter) *keyRecord {
	r := k.byPosition[readAt(&l.Letter)]
	if r == nil || l.Replays > r.last().failure.Replays { // A replay keeps the original position.
		return nil
	}
	first := &r.versions[0]
	if first.appendTime && l.Died+k.config.Clock.MaxSkew.Milliseconds() < first.origin.Timestamp { // The source was recreated.
		return nil
	}
	return r
}

func (k *keySearch) addLetter(l *letter) {
	l.of = k.recordOf(l)
	if l.of != nil {
		l.of.deadLettered = true
	}
	k.letters = append(k.letters, l)
	if len(k.letters) > 2*k.query.limit {
		k.trimLetters()
	}
}

// trimLetters sorts the dead letters by time, and drops the oldest until the limit holds.
func (k *keySearch) trimLetters() {
	slices.SortFunc(k.letters, func(a, b *letter) int { return rank{a.Died, a.at}.compare(rank{b.Died, b.at}) })
	if excess := len(k.letters) - k.query.limit; excess > 0 {
		k.addLimitGap(k.letters[0].at.Topic)
		k.letters = slices.Delete(k.letters, 0, excess)
	}
}

// mayBeMirrored reports whether a dead letter without a known record may be that of r, with its offset in another cluster.
func (l *letter) mayBeMirrored(r *keyRecord) bool {
	if l.of != nil || l.Replays != r.last().failure.Replays {
		return false
	}
	at := readAt(&l.Letter)
	return at == r.p.position(at.Offset) && at.Offset > r.last().Position.Offset
}

// whyLetterMayBeUnseen returns why a dead letter of a valid record could have been missed, or "" if there is none.
func (k *keySearch) whyLetterMayBeUnseen(r *keyRecord) string {
	earliest := r.earliestSend()
	topic := r.p.source.Rules.DeadLetter(r.p.topic)
	partitions := k.coverage[topic]
	if len(partitions) == 0 || slices.ContainsFunc(partitions, func(c *coverage) bool { return !c.read }) {
		return topic + " could not be read completely"
	}
	for _, l := range k.letters {
		if l.Died >= earliest && l.mayBeMirrored(r) {
			return l.at.String() + " names an offset that has no record of this key, as in a mirror of the topic"
		}
	}
	for _, c := range partitions {
		switch {
		case c.since <= earliest:
		case c.sc.followsDeleted():
			return fmt.Sprintf("it has no dead letter now, but Kafka has deleted offsets of %s that may be from that time", c.sc.p)
		default:
			return "it was due before the window"
		}
	}
	return ""
}
