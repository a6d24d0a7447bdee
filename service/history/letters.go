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
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/pending"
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
	in    *pending.Range
	read  bool  // the search has reached the end of the log
	since int64 // every dead letter from this time on was seen, in epoch ms
}

// letterRanges returns a range for each partition of the dead-letter topics. It selects all partitions even for a search in
// the key's partition, because "sent" depends on the absence of a dead letter.
func (k *search) letterRanges(ctx context.Context) ([]*pending.Range, error) {
	names, err := k.letterTopics(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := k.describeTopics(ctx, names)
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	names = slices.Sorted(maps.Keys(topics))
	logs, _, err := k.Admin.AllBounds(ctx, names...)
	if err != nil {
		return nil, err
	}
	incomplete := k.compacted(ctx, names)
	deadline := time.Now().Add(transactionWait)
	var ranges []*pending.Range
	for _, name := range names {
		bounds, complete := k.settledBounds(ctx, name, logs[name], deadline)
		incomplete[name] = incomplete[name] || !complete
		for _, n := range slices.Sorted(maps.Keys(bounds)) {
			ranges = append(ranges, k.NewRange(name, topics[name].ID, n, bounds[n]))
		}
	}
	err = k.narrow(ctx, ranges)
	for _, in := range ranges {
		if !incomplete[in.Topic] {
			k.coverage[in.Topic] = append(k.coverage[in.Topic], &coverage{in: in})
		}
	}
	return ranges, err
}

// letterTopics names the sources' dead-letter topics and, without a source filter, those that only consumers write.
func (k *search) letterTopics(ctx context.Context) (names []string, err error) {
	for _, p := range k.sources {
		names = append(names, p.Source.Rules.DeadLetter(p.Topic))
	}
	if len(k.query.Filter.Sources) > 0 {
		return names, nil
	}
	listed, err := inspect.Topics(ctx, k.Admin, setup.DeadLetterNames(k.Config))
	for _, name := range slices.Concat(inspect.TopicNames(listed), k.Config.DeadLetters.Topics) {
		if delay.ValidTopic(name) && k.Config.IsDeadLetter(name) {
			names = append(names, name)
		}
	}
	return names, err
}

// compacted returns the topics whose settings say that a key's later dead letter may have removed an earlier one.
func (k *search) compacted(ctx context.Context, names []string) map[string]bool {
	found := map[string]bool{}
	configs, _ := k.Admin.AllTopicConfigs(ctx, names...) // Reading the settings needs an ACL that a history does not ask for.
	for name, settings := range configs {
		if strings.Contains(settings["cleanup.policy"].Value, "compact") {
			k.addGap(GapCompacted, "Dead letters that compaction has removed", name)
			found[name] = true
		}
	}
	return found
}

// settledBounds waits for a topic's leaders and open transactions, and reports whether all its records can then be read.
func (k *search) settledBounds(ctx context.Context, topic string, bounds map[int32]kafkaadmin.Bounds, deadline time.Time) (map[int32]kafkaadmin.Bounds, bool) {
	settled := bounds != nil
	for _, b := range bounds {
		settled = settled && b.Stable == b.End
	}
	if settled {
		return bounds, true
	}
	bounds, hidden, err := k.StableBounds(ctx, topic, time.Until(deadline))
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
func (k *search) readLetters(ctx context.Context, in *pending.Range) error {
	since := int64(math.MinInt64)
	if followsDeleted(in) {
		since = math.MaxInt64
	} else if in.From > 0 {
		since = k.query.Since.UnixMilli()
	}
	err := in.Each(ctx, func(rec *delay.Record) bool {
		// Deleted dead letters are older than the first that is left. A producer's timestamp may be that of the failed record.
		if since == math.MaxInt64 && hasWriteTime(rec) {
			since = max(delay.ReadLetter(rec).Died, rec.Timestamp) + k.Config.Clock.MaxSkew.Milliseconds()
		}
		k.takeLetter(ctx, in, rec)
		return true
	})
	if err != nil {
		return err
	}
	for _, c := range k.coverage[in.Topic] {
		if c.in == in {
			c.read = true
			c.since = since
		}
	}
	return nil
}

func hasWriteTime(rec *delay.Record) bool { return rec.AppendTime || delay.Dated(rec) }

func (k *search) takeLetter(ctx context.Context, in *pending.Range, rec *delay.Record) {
	var id *pending.ID
	if k.key == nil {
		id = k.query.Filter.ID
	}
	matches := in.Matches(ctx, rec)
	mayLackKey := id != nil || rec.Value == nil // The substitute for an oversized dead letter drops a long key.
	candidate := rec.Key == nil && mayLackKey
	if !matches && !candidate {
		return
	}
	l := &letter{Letter: k.Letter(ctx, rec), at: in.Position(rec.Offset)}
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
func (k *search) recordOf(l *letter) *keyRecord {
	r := k.byPosition[readAt(&l.Letter)]
	if r == nil || l.Replays > r.last().Failure.Replays { // A replay keeps the original position.
		return nil
	}
	first := &r.Versions[0]
	if first.AppendTime && l.Died+k.Config.Clock.MaxSkew.Milliseconds() < first.Origin.Timestamp { // The source was recreated.
		return nil
	}
	return r
}

func (k *search) addLetter(l *letter) {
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
func (k *search) trimLetters() {
	slices.SortFunc(k.letters, func(a, b *letter) int { return cmp.Or(cmp.Compare(a.Died, b.Died), comparePositions(a.at, b.at)) })
	if excess := len(k.letters) - k.query.limit; excess > 0 {
		k.addLimitGap(k.letters[0].at.Topic)
		k.letters = slices.Delete(k.letters, 0, excess)
	}
}

// mayBeMirrored reports whether a dead letter without a known record may be that of r, with its offset in another cluster.
func (l *letter) mayBeMirrored(r *keyRecord) bool {
	if l.of != nil || l.Replays != r.last().Failure.Replays {
		return false
	}
	at := readAt(&l.Letter)
	return at == r.in.Position(at.Offset) && at.Offset > r.last().Position.Offset
}

// whyLetterMayBeUnseen returns why a dead letter of a valid record could have been missed, or "" if there is none.
func (k *search) whyLetterMayBeUnseen(r *keyRecord) string {
	earliest := r.earliestSend()
	topic := r.in.Source.Rules.DeadLetter(r.in.Topic)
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
		case followsDeleted(c.in):
			return fmt.Sprintf("it has no dead letter now, but Kafka has deleted offsets of %s that may be from that time", c.in)
		default:
			return "it was due before the window"
		}
	}
	return ""
}

// maxReplays is how many of a dead letter's newest replays a history asks for. Each beyond the first needs --again.
const maxReplays = 20

// Incidents is the part of deadletter.Operations that a history reads.
type Incidents interface {
	List(context.Context, deadletter.Filter, deadletter.Order) (deadletter.Listing, error)
	Get(context.Context, delay.Position) (deadletter.Incident, error)
	ReplayOf(ctx context.Context, id string) (deadletter.Replay, error)
}

// readStore adds what operators did with the dead letters, and the dead letters that only the store still has.
func (k *search) readStore(ctx context.Context) {
	k.trimLetters()
	if len(k.letters) == 0 && k.sawAllLetters() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	err := errors.New("there is no incident store")
	if k.lookups.Store != nil {
		err = k.lookups.Store(ctx, func(store Incidents) error { return k.readIncidents(ctx, store) })
	}
	if err != nil {
		k.addGap(GapStore, "Replays and decisions on dead letters: "+err.Error())
	}
}

func (k *search) sawAllLetters() bool {
	for _, kind := range []GapKind{GapCompacted, GapForbidden, GapMissing, GapUnreadable} {
		if k.gaps[kind] != nil {
			return false
		}
	}
	return len(k.afterDeletion()) == 0
}

// afterDeletion returns the dead-letter partitions of which Kafka has deleted offsets that may be in the window.
func (k *search) afterDeletion() (found []*coverage) {
	for _, partitions := range k.coverage {
		for _, c := range partitions {
			if followsDeleted(c.in) {
				found = append(found, c)
			}
		}
	}
	return found
}

func (k *search) readIncidents(ctx context.Context, store Incidents) error {
	if err := k.listIncidents(ctx, store); err != nil {
		return err
	}
	for _, l := range k.letters {
		if err := l.readIncident(ctx, store); err != nil {
			return err
		}
	}
	for _, c := range k.afterDeletion() {
		if err := k.dateDeletion(ctx, store, c); err != nil {
			return err
		}
	}
	for _, l := range k.letters {
		if l.incident == nil {
			k.addGap(GapStore, "Replays and decisions on dead letters that the incident store does not have", l.at.String())
		}
	}
	return nil
}

// dateDeletion extends a partition's coverage back to the last deleted dead letter, if the store knows its time.
func (k *search) dateDeletion(ctx context.Context, store Incidents, c *coverage) error {
	i, err := store.Get(ctx, c.in.Position(c.in.From-1))
	if errors.Is(err, deadletter.ErrUnknown) {
		return nil
	}
	if err == nil && i.Reason != "" { // Another framework's dead letter may have the failed record's time.
		c.since = min(c.since, i.Died.Add(k.Config.Clock.MaxSkew).UnixMilli())
	}
	return err
}

func (k *search) listIncidents(ctx context.Context, store Incidents) error {
	key := k.key
	if key == nil || len(key) >= deadletter.MaxKey { // The store cannot tell long keys apart.
		return nil
	}
	f := deadletter.Filter{Key: new(string(key)), Since: k.query.Since}
	listing, err := store.List(ctx, f, deadletter.Order{Most: k.query.limit})
	for n := range listing.Incidents {
		i := &listing.Incidents[n]
		if !k.selectsLetterTopic(i.Position.Topic) {
			continue
		}
		if listing.Next != "" {
			k.addLimitGap(i.Position.Topic)
		}
		if known := slices.IndexFunc(k.letters, func(l *letter) bool { return l.at == i.Position }); known < 0 {
			k.addLetter(storedLetter(i))
		} else {
			k.letters[known].setIncident(i)
		}
	}
	k.trimLetters()
	return err
}

func (k *search) selectsLetterTopic(topic string) bool {
	writesTo := func(p *pending.Range) bool { return p.Source.Rules.DeadLetter(p.Topic) == topic }
	return len(k.query.Filter.Sources) == 0 || slices.ContainsFunc(k.sources, writesTo)
}

func storedLetter(i *deadletter.Incident) *letter {
	return &letter{at: i.Position, incident: i, Letter: delay.Letter{
		Reason: i.Reason, Detail: i.Detail, Class: i.Class, Message: i.Message, Died: i.Died.UnixMilli(), TargetGroup: i.TargetGroup,
		Born: i.Born, Previous: i.Previous, Replays: i.Replays, ReplayedFrom: i.ReplayedFrom, ReplayedAt: max(i.ReplayedAt.UnixMilli(), 0),
	}}
}

// setIncident accepts the incident at the dead letter's position, unless it is from before the topic was recreated.
func (l *letter) setIncident(i *deadletter.Incident) {
	if l.Died == 0 || l.Died == i.Died.UnixMilli() {
		l.incident = i
	}
}

func (l *letter) readIncident(ctx context.Context, store Incidents) error {
	if l.incident == nil {
		i, err := store.Get(ctx, l.at)
		if err == nil {
			l.setIncident(&i)
		} else if !errors.Is(err, deadletter.ErrUnknown) {
			return err
		}
	}
	if l.incident == nil {
		return nil
	}
	if browser, ok := store.(deadletter.Browser); ok {
		outcomes, err := browser.Outcomes(ctx, l.at, maxReplays)
		for _, o := range slices.Backward(outcomes) {
			if o.Sent {
				l.replays = append(l.replays, o.Replay)
			}
		}
		return err
	}
	return l.readLastReplay(ctx, store)
}

// readLastReplay serves a remote store, which names only the last replay that selected a dead letter.
func (l *letter) readLastReplay(ctx context.Context, store Incidents) error {
	if l.incident.State != deadletter.Replayed || l.incident.Replay == "" {
		return nil
	}
	replay, err := store.ReplayOf(ctx, l.incident.Replay)
	// A replay that includes closed dead letters may have skipped one that an earlier replay had sent.
	sentIt := !replay.Request.Again || replay.Sent == replay.Selected
	if err == nil && sentIt {
		l.replays = append(l.replays, replay)
	}
	return err
}
