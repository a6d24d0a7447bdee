package scheduler

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// receiptsKeptFor is how long commits keep the outcome of a cancel by offset. The client that asked for the cancel polls the commit
// for that outcome several times a second.
const receiptsKeptFor = time.Minute

// canceller applies the records that cancel or replace pending records, by name or by offset. Commits need not list
// the cancelled records, because a rebuild reads the same cancels from the log and applies them again.
type canceller struct {
	*scope

	port       Port
	copies     *copies
	collisions collisions
	survey     *survey
	commitSoon func()

	// repeating is true while the partition is read again after an assignment or reset. Cancel metrics are then off: most of the
	// cancels were counted before, and those of records below the committed offset would be miscounted as unmatched.
	repeating    bool
	scannedBelow int64 // cancels below this offset may have been applied already by the read-ahead scan
	receiptAt    time.Duration

	byName, byReplacement, byPosition, unmatched, late prometheus.Counter
}

func newCanceller(sc *scope, port Port, commitSoon func()) *canceller {
	m := sc.metrics
	topic := sc.claim.Topic
	return &canceller{
		scope: sc, port: port, copies: &copies{scope: sc, port: port}, commitSoon: commitSoon, repeating: sc.claim.Committed >= 0, receiptAt: sc.clock.Boot(),
		byName: m.cancelled.WithLabelValues(topic, "name"), byReplacement: m.cancelled.WithLabelValues(topic, "replacement"),
		collisions: collisions{scope: sc, counter: m.collisions.WithLabelValues(topic)},
		survey:     &survey{scope: sc, assignedAt: sc.clock.Now().UnixMilli()},
		byPosition: m.cancelled.WithLabelValues(topic, "position"),
		unmatched:  m.unmatched.WithLabelValues(topic), late: m.lateCancels.WithLabelValues(topic),
	}
}

// apply registers a record's delay-name, or carries out the cancel that it requests. It returns true if the record only cancels
// others, and so is not to be scheduled.
func (c *canceller) apply(store *pendingstore.Store, rec *delay.Record, e delay.Effect) (consumed bool) {
	if e.Kind == delay.Cancels && c.answerRequest(store, rec, true) {
		return true
	}
	name := store.NameOf(rec, e)
	c.copies.NameUsed(store.Offsets(), name, rec.Offset)
	switch e.Kind {
	case delay.Replaces:
		c.countEnded(c.byReplacement, store.Name(name, rec.Offset), name, rec.Offset)
	case delay.Cancels:
		matched := c.countEnded(c.byName, store.CancelName(name, rec.Offset), name, rec.Offset)
		c.count(c.unmatched, !matched && rec.Offset >= c.scannedBelow && !decide.IsSearchRequest(rec))
		return true
	case delay.Controls:
		offsets, valid := c.controlled(rec)
		if valid {
			c.control(store, rec.Offset, offsets, nil)
		}
		return valid
	case delay.NoEffect:
	}
	return false
}

// applyAhead applies a cancel, replacement or copy that the read-ahead scan has found while a full index stops the main reader. The
// main reader still processes the same record later.
func (c *canceller) applyAhead(store *pendingstore.Store, rec *delay.Record, s *scan) {
	c.scannedBelow = max(c.scannedBelow, rec.Offset+1)
	c.markNulls(store.Offsets(), rec, true)
	e := c.parser.EffectOf(rec)
	name := store.NameOf(rec, e)
	if e.Copy && c.copies.applyAhead(store, rec, name, s) {
		return
	}
	if e.Kind == delay.Cancels && c.answerRequest(store, rec, !s.blocked) {
		return
	}
	s.noteName(name, rec.Offset)
	c.copies.EndDoubt(name)
	switch e.Kind {
	case delay.Replaces:
		c.countEnded(c.byReplacement, store.CancelName(name, rec.Offset), name, rec.Offset)
	case delay.Cancels:
		c.countEnded(c.byName, store.CancelName(name, rec.Offset), name, rec.Offset)
	case delay.Controls:
		// A cancel by offset that was never applied before must wait until the scan knows which of its records were replaced by
		// copies.
		switch offsets, valid := c.controlled(rec); {
		case !valid:
		case rec.Offset < store.Offsets().Floor(), !s.blocked && s.knowsMoves(offsets):
			c.control(store, rec.Offset, offsets, s.answers.moved)
		case rec.Offset < c.copies.LostBelow:
			store.Offsets().RaiseFloor(rec.Offset + 1)
			c.control(store, rec.Offset, offsets, nil)
		default:
			s.ask(rec.Offset, pendingstore.Name{}, offsets)
		}
	case delay.NoEffect:
	}
}

// countEnded adds to counter the number of pending records that one cancel or replacement removed, and reports whether there
// were any. at is the offset of that cancel or replacement.
func (c *canceller) countEnded(counter prometheus.Counter, ended pendingstore.Ended, name pendingstore.Name, at int64) bool {
	for range ended.Records {
		c.count(counter, true)
	}
	if ended.Collided {
		c.collisions.add(at)
	}
	return ended.Records > 0
}

func (c *canceller) count(counter prometheus.Counter, happened bool) {
	if happened && !c.repeating {
		counter.Inc()
	}
}

// controlled returns the offsets that a control record cancels, unless it is malformed or for another topic.
func (c *canceller) controlled(rec *delay.Record) (offsets []int64, valid bool) {
	control, err := delay.ReadControl(rec)
	if err != nil || !control.For(c.claim.TopicID.String()) {
		return nil, false
	}
	return control.Offsets, true
}

// control cancels the records at the listed offsets, as the control record at offset control requests. If no owner has applied
// that request before, it also stores each outcome in the commit, where the requesting client reads it. moved marks the listed
// records that a copy later in the log has replaced.
func (c *canceller) control(store *pendingstore.Store, control int64, listed []int64, moved map[int64]bool) {
	offsets := store.Offsets()
	if control < offsets.Floor() {
		for _, at := range listed {
			store.Cancel(at)
			offsets.CancelDeleted(at)
		}
		return
	}
	outcomes := c.inFlight(listed)
	cancelled := 0
	for i, at := range listed {
		// A record to cancel that has not been read yet counts as pending: it will be cancelled before anything can send it.
		isPending := store.Cancel(at) || at >= offsets.Next() && !offsets.IsRejected(at)
		switch deleted := offsets.CancelDeleted(at); {
		case isPending && offsets.IsUnsure(at): // It may have been delivered under other rules.
			outcomes[i] = offset.InFlight
		case isPending && !moved[at]:
			cancelled++
		// Kafka has deleted the record, and it may have been sent, so do not confirm the cancel. Later copies of it are rejected.
		case deleted && (c.source.Carry || c.source.CarryAuto && offsets.HasCopies()):
			outcomes[i] = offset.InFlight
		case outcomes[i] == offset.Cancelled:
			outcomes[i] = offset.NotPending
		}
	}
	offsets.AddReceipt(offset.NewReceipt(control, outcomes))
	c.receiptAt = c.clock.Boot()
	c.commitSoon()
	c.byPosition.Add(float64(cancelled))
	c.log.Info("records cancelled by position", zap.Int64("control_offset", control), zap.Int("requested", len(listed)), zap.Int("cancelled", cancelled))
}

// inFlight returns an outcome for each of the ascending offsets: InFlight if it is being sent, else Cancelled.
func (c *canceller) inFlight(offsets []int64) []offset.Outcome {
	outcomes := make([]offset.Outcome, len(offsets))
	c.port.EachInFlight(func(at int64) {
		if i, found := slices.BinarySearch(offsets, at); found {
			outcomes[i] = offset.InFlight
		}
	})
	return outcomes
}

func (c *canceller) expireReceipts(offsets *offset.Tracker, boot time.Duration) {
	if boot-c.receiptAt >= receiptsKeptFor {
		offsets.DropReceipts()
	}
}

// A client reschedules a record by appending a copy with another due time. copies.go decides whether the copy replaces the record.

// answerRequest reports whether rec is a client's request to learn if its reschedules succeeded. If so, it puts the answer in
// the next commit. Pass judged=false if an earlier reschedule is still undecided: rec is then answered only when it is read again.
func (c *canceller) answerRequest(store *pendingstore.Store, rec *delay.Record, judged bool) bool {
	if !delay.IsVerdictRequest(rec) {
		return false
	}
	if judged && store.Offsets().AnswerRequest(rec.Offset) {
		c.commitSoon()
	}
	return true
}

// collisionReportedFor is how long the process reports itself degraded after a record has cancelled one with the same delay-name
// but another key.
const collisionReportedFor = 15 * time.Minute

// collisions reports each cancel or replacement that removes a pending record with the same delay-name but another key. That can
// happen when sources[].names is "partition". It gives the offset and never the name, which dead_letters.mask may hide.
type collisions struct {
	*scope

	counter prometheus.Counter
	from    int64 // an earlier owner has reported the collisions below this offset

	count  int
	latest int64 // offset of the latest cancel or replacement that collided
	at     time.Duration
}

// add counts a collision: the record at offset at has cancelled a record with the same name but another key.
func (c *collisions) add(at int64) {
	if at < c.from {
		return
	}
	c.counter.Inc()
	c.latest = at
	c.at = c.clock.Boot()
	c.count++
	if c.count == 1 {
		c.log.Warn("a record has replaced or cancelled one with the same delay-name and another key: "+collisionFix, zap.Int64("offset", at))
	}
}

const collisionFix = "set sources[].names to key, or give a record, its replacements and its cancel the same key"

func (c *collisions) describe(st *PartitionStatus, boot time.Duration) {
	switch {
	case c.count == 0 || boot-c.at >= collisionReportedFor:
	case c.source.NamesPerKey:
		st.collision = fmt.Sprintf("records from before the change of sources[].names to key have replaced or cancelled %d with the same delay-name "+
			"and another key, the latest at offset %d: send those again", c.count, c.latest)
	default:
		st.collision = fmt.Sprintf("records have replaced or cancelled %d with the same delay-name and another key, the latest at offset %d: %s",
			c.count, c.latest, collisionFix)
	}
}

var errNoAppender = errors.New("the scheduler has no Appender")

// KeyedName is a record's key and its delay-name.
type KeyedName struct{ Key, Name []byte }

// Holders finds pending records by key and delay-name in an assigned partition. For each name it returns the record's offset, or
// -1. Only a short hash of each key is kept, so the caller must read the record to confirm the match. The result is nil if the
// partition is not assigned or ctx ends first. The caller must not change names afterwards.
func (s *Scheduler) Holders(ctx context.Context, topic string, partitionNumber int32, names []KeyedName) []int64 {
	p := s.loop(topicPartition{topic, partitionNumber})
	if p == nil {
		return nil
	}
	return p.findOffsets(ctx, func(p *partition) []int64 {
		offsets := make([]int64, len(names))
		for i, n := range names {
			offsets[i] = p.store.Holder(n.Key, n.Name)
		}
		return offsets
	})
}

// CancelHolders cancels pending named records of an assigned partition by position. holders has their names by offset. A record that
// no longer has its name is left out. The others are not sent before the loop has read the control record, but one that is copied
// meanwhile stays pending at its new offset. change is the control record's delay-change header. The caller
// must not change holders afterwards.
func (s *Scheduler) CancelHolders(ctx context.Context, topic string, partitionNumber int32, holders map[int64]KeyedName, change []byte) error {
	if s.parts.Appender == nil {
		return errNoAppender
	}
	p := s.loop(topicPartition{topic, partitionNumber})
	if p == nil {
		return nil
	}
	defer p.do(func(p *partition) { p.barrier.repairWritten() })
	offsets := p.findOffsets(ctx, func(p *partition) []int64 {
		held := slices.DeleteFunc(slices.Sorted(maps.Keys(holders)), func(at int64) bool {
			return p.store.Holder(holders[at].Key, holders[at].Name) != at
		})
		p.barrier.beginRepair(p.store, held)
		return held
	})
	if len(offsets) == 0 {
		return context.Cause(ctx)
	}
	var controls []delay.Outgoing
	for some := range slices.Chunk(offsets, delay.MaxControlOffsets) {
		control := delay.Control{Topic: topic, TopicID: p.claim.TopicID.String(), Partition: partitionNumber, Offsets: some}
		controls = append(controls, control.Record().WithChanges(change))
	}
	if _, err := s.parts.Appender.Append(ctx, topic, partitionNumber, controls); err != nil {
		return fmt.Errorf("cancel %d records by position: %w", len(offsets), err)
	}
	return nil
}

// findOffsets runs find on the loop's goroutine. It returns nil if the loop or ctx ends first.
func (p *partition) findOffsets(ctx context.Context, find func(*partition) []int64) []int64 {
	answer := make(chan []int64, 1)
	lookUp := func(p *partition) { answer <- find(p) }
	for commands := p.commands; ; commands = nil {
		select {
		case commands <- lookUp:
		case offsets := <-answer:
			return offsets
		case <-p.quit:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}
