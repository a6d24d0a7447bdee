package scheduler

import (
	"encoding/binary"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler/internal/pending"
)

// copies decides, in log order, whether a copy (a record appended again, to outlast retention or to change its due time) replaces
// its original. It does not if the original was already replaced, cancelled or sent. So duplicate or late copies are harmless, and
// writing copies needs no transaction.
type copies struct {
	*scope

	port     Port
	takeBack func() // takes back the records that only wait in the forwarder
	tookBack bool   // takeBack was called, and nothing was sent since
	// inFlight caches the ascending offsets of the records in flight. It is valid if listed is true.
	inFlight []int64
	listed   bool
	warned   bool
	names    recentNames // recently cancelled or replaced names; kept only after Kafka has deleted pending records

	carried, rejected prometheus.Counter
}

// forgetInFlight clears the cached offsets in flight. Call it after any send or outcome.
func (c *copies) forgetInFlight() { c.inFlight, c.listed, c.tookBack = nil, false, false }

// read parses the headers of a record's copy. own is false if the copy was mirrored or moved here, so that the offsets in its
// headers refer to another log.
func (c *copies) read(rec *delay.Record) (_ delay.Copy, own bool) {
	cp, _ := delay.ReadCopy(rec) // delay.EffectOf has already validated the headers.
	return cp, cp.For(c.claim.TopicID, c.claim.Partition) && cp.Of < rec.Offset
}

// judge decides whether a copy replaces its original, a record in the same partition. It calls add to make the copy pending; add
// returns false if the copy is already complete or an operator has dropped it.
func (c *copies) judge(store *pending.Store, rec *delay.Record, cp delay.Copy, name pending.Name, add func() bool) {
	c.free(cp.Of)
	offsets, at := store.Offsets(), rec.Offset
	verdict := c.verdict(offsets, rec, cp)
	ok, added := c.acceptable(store, verdict, at, cp, name), false
	if ok {
		offsets.MarkEffect(at)
		added = add()
	}
	if !ok || !added && verdict == offset.OriginalPending { // The original and its copy must not both be pending.
		c.reject(offsets, at, cp.Of, verdict)
		offsets.Advance(at + 1)
		return
	}
	c.accept(store, at, cp.Of, verdict)
	if added && name.Name != nil { // Only a pending copy gets the delay-name. A completed one would take it from a pending record.
		store.Name(name, at)
	}
}

// applyAhead accepts or rejects a copy that the scan found ahead of the stalled reader. It returns false if the copy was mirrored
// or moved here from another log. A new copy is accepted only if its original was read before the scan began, because the
// original's state is unknown otherwise.
func (c *copies) applyAhead(store *pending.Store, rec *delay.Record, name pending.Name, s *scan) (own bool) {
	cp, own := c.read(rec)
	if !own {
		return false
	}
	c.free(cp.Of)
	offsets, at := store.Offsets(), rec.Offset
	verdict := c.verdict(offsets, rec, cp)
	// A record that is not read yet may have cancelled or replaced the original, so the scan must look for the original's
	// delay-name.
	needsName := verdict == offset.OriginalUnknown && name.Name != nil && cp.Of < s.below
	used, answered := s.nameUsed(name)
	switch {
	case verdict == offset.CopyRejected:
	case verdict == offset.CopyAccepted:
		if c.accept(store, at, cp.Of, verdict); cp.Of >= offsets.Next() {
			s.noteMove(cp.Of)
		}
		s.noteName(name)
	case needsName && (s.blocked || !answered):
		s.ask(at, name, nil)
	case s.blocked:
	case verdict == offset.OriginalEnded && cp.Of >= max(offsets.Next(), store.LogStart()):
		// Reject the copy, because its original is not read yet; the original stays pending and is copied later. Waiting for the
		// main reader could deadlock, because that reader may need index space that only later copies free.
		c.reject(offsets, at, cp.Of, verdict)
	case cp.Of >= s.below:
		s.block(cp.Of)
	case !(needsName && used) && c.acceptable(store, verdict, at, cp, name):
		c.accept(store, at, cp.Of, verdict)
		s.noteName(name)
	default:
		c.reject(offsets, at, cp.Of, verdict)
	}
	return true
}

// verdict returns whether a copy was already accepted or rejected. For an undecided copy, it returns whether the original is still
// pending. If Kafka has deleted the original, the record's due time decides whether the original may have been sent.
func (c *copies) verdict(offsets *offset.Tracker, rec *delay.Record, cp delay.Copy) offset.Verdict {
	verdict := offsets.Verdict(rec.Offset, cp.Of)
	if verdict != offset.OriginalUnknown {
		return verdict
	}
	// A client has rescheduled the record, and it is unknown whether the original was sent. The original's due time could tell, but
	// the copy has a new one. So assume that the original was sent.
	if cp.ChangesDue(rec) && !offsets.VerdictLost(rec.Offset, cp.Of) {
		return offset.OriginalEnded
	}
	req, ref := c.source.Judge(c.parser, rec)
	if ref != nil {
		req.Due = offset.Refused
	}
	if offsets.MayHaveSent(rec.Offset, cp.Of, req.Due) {
		return offset.OriginalEnded
	}
	return verdict
}

func (c *copies) acceptable(store *pending.Store, verdict offset.Verdict, at int64, cp delay.Copy, name pending.Name) bool {
	offsets := store.Offsets()
	switch verdict {
	case offset.CopyAccepted:
		return true
	case offset.OriginalPending:
		return offsets.Hold().Passes(offsets.IsKept(cp.Of), at, cp.Held) && !c.isInFlight(cp.Of)
	case offset.OriginalUnknown: // Reject the copy if a later record with its name has replaced or cancelled the original.
		return name.Name == nil || !store.HasName(name) && !c.names.usedAfter(name, cp.Of)
	case offset.CopyRejected, offset.OriginalEnded:
	}
	return false
}

func (c *copies) accept(store *pending.Store, at, original int64, verdict offset.Verdict) {
	store.Offsets().AcceptCopy(at, original)
	store.Cancel(original)
	if verdict == offset.OriginalPending {
		c.count(&c.carried, c.metrics.carried)
	}
}

func (c *copies) reject(offsets *offset.Tracker, at, original int64, verdict offset.Verdict) {
	if offsets.RejectCopyAhead(at); verdict == offset.CopyRejected {
		return
	}
	c.count(&c.rejected, c.metrics.copiesRejected)
	if !c.warned {
		c.warned = true
		c.log.Info("a copy is ignored: its original is being sent, has ended, has another copy or is beyond a full index",
			zap.Int64("offset", at), zap.Int64("original", original))
	}
}

// count increments a counter, creating it on first use so that only topics with copies have the series.
func (c *copies) count(counter *prometheus.Counter, of *prometheus.CounterVec) {
	if *counter == nil {
		*counter = of.WithLabelValues(c.claim.Topic)
	}
	(*counter).Inc()
}

// free reports whether the record at an offset is not in flight, after taking it back from the forwarder if it is only queued
// there. It also applies the outcomes of finished sends, so call it before deciding whether a copy replaces the record.
func (c *copies) free(at int64) bool {
	if !c.tookBack && c.isInFlight(at) {
		c.takeBack()
		c.forgetInFlight()
		c.tookBack = true
	}
	return !c.isInFlight(at)
}

// takeBack moves unsent records from the forwarder back to the store: those that wait for a transaction or for the DLQ.
func (p *partition) takeBack() {
	if p.phase.sends() && !p.drains.resetting() { // Otherwise sending has stopped, the records are back already, and it must not resume.
		p.port.Withdraw()
		p.port.Resume()
	}
	p.sender.collect(p.store)
}

func (c *copies) isInFlight(at int64) bool {
	port, ok := c.port.(InFlightLister)
	if !ok || c.port.InFlight() == 0 {
		return c.port.InFlight() > 0
	}
	if !c.listed {
		port.EachInFlight(func(at int64) { c.inFlight = append(c.inFlight, at) })
		slices.Sort(c.inFlight)
		c.listed = true
	}
	_, found := slices.BinarySearch(c.inFlight, at)
	return found
}

// holdForeign makes a copy wait for an operator's decision, because it was mirrored or moved here from another log. Its original
// may have been brought here too, so sending both would be a duplicate. Of several copies of one record, only the last stays
// pending.
func (c *copies) holdForeign(store *pending.Store, at int64, cp delay.Copy, logEnd int64) {
	offsets := store.Offsets()
	offsets.MarkEffect(at)
	name := make([]byte, delay.MaxName) // Pad the internal name built below, so that it is longer than any producer's delay-name.
	store.Name(pending.Name{Name: binary.AppendVarint(binary.AppendVarint(name, cp.First), cp.Timestamp)}, at)
	switch h, below := offsets.Hold(), max(logEnd, at+1); {
	case h == nil:
		offsets.SetHold(&offset.Hold{From: at, Below: below})
		c.log.Error("the partition has carried copies from another topic id or partition, whose originals may be delivered too: "+
			"they are held until you run scheduler offsets accept", zap.Int64("from", at))
	case !h.Decided && at >= h.Below:
		offsets.SetHold(&offset.Hold{From: h.From, Below: below, Due: h.Due})
	}
}
