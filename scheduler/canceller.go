package scheduler

import (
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
