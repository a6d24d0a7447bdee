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
	doubted  doubtedNames
	// earlier is another commit of the partition, from a checkpoint or another group. If ours is lost or outdated, it gives the
	// verdicts that ours lacks. It may be nil.
	earlier *offset.Set

	carried, rejected prometheus.Counter
}

// forgetInFlight clears the cached offsets in flight. Call it after any send or outcome.
func (c *copies) forgetInFlight() { c.inFlight, c.listed, c.tookBack = nil, false, false }

// forgetEarlierFrom drops the earlier verdicts on offsets that a truncation at end has freed.
func (c *copies) forgetEarlierFrom(end int64) {
	if c.earlier != nil {
		c.earlier = c.earlier.Below(end)
	}
}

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
	// A complete copy must not end a pending original. If the verdicts are lost it may be complete because it was rejected, and
	// must not keep a later copy from taking the original's place.
	mayBeNeeded := verdict == offset.OriginalPending || verdict == offset.OriginalUnknown && offsets.VerdictLost(at, cp.Of)
	if !ok || !added && mayBeNeeded {
		c.reject(offsets, at, cp.Of, verdict)
		offsets.Advance(at + 1)
		return
	}
	c.accept(store, at, cp.Of, verdict)
	if name.Name == nil {
		return
	}
	takesName := added // A completed copy would take the delay-name from a pending record.
	if verdict == offset.OriginalUnknown {
		_, ordered := c.doubted.first(name)
		takesName = added && (ordered || !store.HasName(name))
		c.doubted.add(name, cp.First)
	}
	if takesName {
		store.Name(name, at)
	}
}

// judgeComplete rejects a copy that a commit without verdicts lists as complete, as the scan does. Later commits would otherwise
// count it as accepted.
func (c *copies) judgeComplete(offsets *offset.Tracker, rec *delay.Record) {
	if !offsets.LacksVerdictAt(rec.Offset) || !delay.EffectOf(rec).Copy {
		return
	}
	if earlier, known := c.earlier.EarlierVerdictOn(rec.Offset); !known || earlier == offset.CopyRejected {
		offsets.RejectCopyAhead(rec.Offset)
	}
}

// applyAhead accepts or rejects a copy that the scan found ahead of the stalled reader. It returns false if the copy was mirrored
// or moved here from another log. Unless the verdicts are lost, a new copy is accepted only if its original was read before the
// scan began, because the original's state is unknown otherwise.
func (c *copies) applyAhead(store *pending.Store, rec *delay.Record, name pending.Name, s *scan) (own bool) {
	cp, own := c.read(rec)
	if !own {
		return false
	}
	c.free(cp.Of)
	offsets, at := store.Offsets(), rec.Offset
	verdict := c.verdict(offsets, rec, cp)
	unread := cp.Of >= offsets.Next()
	readDuringScan := cp.Of >= s.below && !unread
	// A copy in doubt does not wait until its original is read: the reader may need the index space that only carrying frees.
	doubted := verdict == offset.OriginalUnknown && !readDuringScan
	// A record that is not read yet may have cancelled or replaced the original, so the scan must look for the original's
	// delay-name.
	needsName := doubted && name.Name != nil
	var usedFrom int64
	if unread { // The scan has met the original itself.
		usedFrom = cp.First + 1
	}
	used, answered := s.nameUsed(name, usedFrom)
	switch {
	case verdict == offset.CopyRejected:
	case verdict == offset.CopyAccepted && s.blocked && at >= offsets.Judged(): // Verdicts are stored in log order.
	case verdict == offset.CopyAccepted:
		c.acceptAhead(store, at, cp.Of, verdict, s)
		c.noteHolder(s, name, cp)
		endOlderHolder(store, name, at)
	case needsName && (s.blocked || !answered):
		s.ask(at, name, nil)
	case s.blocked:
	case offsets.ListedAsDone(at): // A commit without verdicts lists the rejected copies in this way.
		c.reject(offsets, at, cp.Of, verdict)
	case verdict == offset.OriginalEnded && cp.Of >= max(offsets.Next(), store.LogStart()):
		c.judgeUnread(store, at, cp.Of, name, s)
	case cp.Of >= s.below && !doubted:
		s.block(cp.Of)
	case !(needsName && used) && c.acceptable(store, verdict, at, cp, name):
		c.acceptAhead(store, at, cp.Of, verdict, s)
		if needsName {
			c.doubted.add(name, cp.First)
			endOlderHolder(store, name, at)
		} else {
			c.noteHolder(s, name, cp)
		}
	default:
		c.reject(offsets, at, cp.Of, verdict)
	}
	return true
}

// noteHolder tells the scan that an accepted copy has a name, which rejects later copies with that name and an unknown original.
// A record that was itself accepted in doubt may be the older one, so doubtedNames decides instead.
func (c *copies) noteHolder(s *scan, name pending.Name, cp delay.Copy) {
	if first, known := c.doubted.first(name); !known || first < cp.First {
		s.noteName(name, cp.First)
	}
}

// endOlderHolder cancels the record from which the accepted copy at an offset will take its name. After a loss of the verdicts,
// that can be an older record's copy. If it were carried before the reader gets to at, it would take the name back.
func endOlderHolder(store *pending.Store, name pending.Name, at int64) {
	if name.Name != nil {
		store.CancelName(name, at)
	}
}

// judgeUnread decides about a copy whose original is not read yet. Waiting for the main reader could deadlock, because that reader
// may need index space that only later copies free. Normally the copy is rejected: the original stays pending and is copied later.
func (c *copies) judgeUnread(store *pending.Store, at, original int64, name pending.Name, s *scan) {
	offsets := store.Offsets()
	_, rejectedEarlier := c.earlier.EarlierVerdictOn(at)
	mayEndReplacement := name.Name != nil // An unread record may have replaced the original, and would lose its name to the copy.
	if rejectedEarlier || mayEndReplacement || !offsets.AdoptUnread(at, original) {
		c.reject(offsets, at, original, offset.OriginalEnded)
		return
	}
	c.acceptAhead(store, at, original, offset.CopyAccepted, s)
}

func (c *copies) acceptAhead(store *pending.Store, at, original int64, verdict offset.Verdict, s *scan) {
	c.accept(store, at, original, verdict)
	if original >= store.Offsets().Next() {
		s.noteMove(original)
	}
}

// verdict returns whether a copy was already accepted or rejected. For an undecided copy, it returns whether the original is still
// pending. If Kafka has deleted the original, the record's due time decides whether the original may have been sent.
func (c *copies) verdict(offsets *offset.Tracker, rec *delay.Record, cp delay.Copy) offset.Verdict {
	if earlier, known := c.earlier.EarlierVerdictOn(rec.Offset); known && rec.Offset >= offsets.Judged() {
		if earlier == offset.CopyRejected {
			return offset.OriginalEnded // Unlike CopyRejected, this gets the rejection into our commit.
		}
		return offset.CopyAccepted
	}
	verdict := offsets.Verdict(rec.Offset, cp.Of)
	if verdict != offset.OriginalUnknown {
		return verdict
	}
	if c.earlier.WouldReject(rec.Offset, cp.Of) {
		return offset.OriginalEnded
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
	case offset.OriginalUnknown:
		return name.Name == nil || !c.superseded(store, cp, name)
	case offset.CopyRejected, offset.OriginalEnded:
	}
	return false
}

// superseded reports whether a later record with its name is known to have replaced or cancelled a copy's original.
func (c *copies) superseded(store *pending.Store, cp delay.Copy, name pending.Name) bool {
	if c.names.usedAfter(name, cp.Of) {
		return true
	}
	if first, known := c.doubted.first(name); known {
		return first > cp.First
	}
	return store.HasName(name) && !c.doubted.full() // If it is full, the holder may be an older record's copy. Both stay pending.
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
