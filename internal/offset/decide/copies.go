package decide

import (
	"hash/maphash"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// Copy is the header of a record that was appended again, to outlast retention or to change its due time.
type Copy struct {
	delay.Copy

	// Own is false if the copy was mirrored or moved here, so that the offsets in its header refer to another log.
	Own bool
}

// ReadCopy parses a record whose delay.Effect says that it is a copy.
func ReadCopy(rec *delay.Record, id offset.TopicID, partition int32) Copy {
	cp, _ := delay.ReadCopy(rec) // delay.EffectOf has validated the header.
	return Copy{Copy: cp, Own: cp.For(id, partition) && cp.Of < rec.Offset}
}

// Copies decides, in log order, whether a copy replaces its original. It does not if the original was already replaced, cancelled
// or sent. So duplicate or late copies are harmless, and writing copies needs no transaction. The zero value is ready to use.
type Copies struct {
	// Earlier is another commit of the partition, from a checkpoint or another group. If ours is lost or outdated, it gives the
	// verdicts that ours lacks. It may be nil.
	Earlier *offset.Set
	// LostBelow is the offset below which a lost commit may have judged copies and confirmed cancels. 0: none was lost.
	LostBelow int64

	recent   recentNames // kept only if Kafka has deleted pending records, or the verdicts are lost
	doubted  doubtedNames
	holders  copyHolders
	caughtUp bool
}

// Original is what a reader knows of the record that a copy was made from.
type Original struct {
	Pending, Held, InFlight bool
	NameTaken               bool // a pending record has the copy's delay-name
}

// Parse returns a copy's due time and target, or why it must be dead-lettered.
type Parse func() (delay.Request, *delay.Refusal)

func (parse Parse) due() int64 {
	req, ref := parse()
	if ref != nil {
		return offset.Refused
	}
	return req.Due
}

// Verdict returns whether a copy was already accepted or rejected. For an undecided copy, it returns whether the original is still
// pending. If Kafka has deleted the original, the due time from parse tells whether it may have been sent.
func (c *Copies) Verdict(offsets *offset.Tracker, rec *delay.Record, cp Copy, original Original, parse Parse) offset.CopyVerdict {
	at := rec.Offset
	if at < offsets.Judged() {
		return offsets.Verdict(at, cp.Of)
	}
	switch earlier, known := c.Earlier.EarlierVerdictOn(at); {
	case known && earlier == offset.CopyRejected:
		return offset.OriginalEnded // Unlike CopyRejected, this gets the rejection into our commit.
	case known:
		return offset.CopyAccepted
	case original.Pending:
		return offset.OriginalPending
	case offsets.Verdict(at, cp.Of) != offset.OriginalUnknown, c.Earlier.WouldReject(at, cp.Of):
		return offset.OriginalEnded
	// A client has rescheduled the record, and it is unknown whether the original was sent. The original's due time could tell, but
	// the copy has a new one. So assume that the original was sent.
	case cp.ChangesDue(rec) && !offsets.VerdictLost(at, cp.Of):
		return offset.OriginalEnded
	case offsets.MayHaveSent(at, cp.Of, parse.due()):
		return offset.OriginalEnded
	}
	return offset.OriginalUnknown
}

// Accepts reports whether the copy at an offset replaces its original, provided that the copy itself is not complete.
func (c *Copies) Accepts(verdict offset.CopyVerdict, hold *offset.Hold, at int64, cp Copy, name Name, original Original) bool {
	switch verdict {
	case offset.CopyAccepted:
		return true
	case offset.OriginalPending:
		return hold.Passes(original.Held, at, cp.Held) && !original.InFlight
	case offset.OriginalUnknown:
		return name.Name == nil || !c.superseded(cp, name, original)
	case offset.CopyRejected, offset.OriginalEnded:
	}
	return false
}

// RejectsComplete reports whether an acceptable copy is rejected if it is complete or dropped. It must not end a pending original.
// If the verdicts are lost it may be complete because it was rejected, and must not keep a later copy from taking the original's place.
func RejectsComplete(offsets *offset.Tracker, verdict offset.CopyVerdict, at int64, cp Copy) bool {
	inDoubt := verdict == offset.OriginalUnknown && offsets.VerdictLost(at, cp.Of)
	return verdict == offset.OriginalPending || inDoubt
}

// superseded reports whether a later record with its name is known to have replaced or cancelled a copy's original.
func (c *Copies) superseded(cp Copy, name Name, original Original) bool {
	if c.recent.usedAfter(name, cp.Of) {
		return true
	}
	if first, known := c.doubted.first(name); known {
		return first > cp.First
	}
	return original.NameTaken && !c.doubted.full() // If it is full, the holder may be an older record's copy. Both stay pending.
}

// Accepted notes an accepted copy. It reports whether the copy, if it is pending, ends another record that has its delay-name.
func (c *Copies) Accepted(verdict offset.CopyVerdict, cp Copy, name Name, original Original) (takesName bool) {
	if name.Name == nil {
		return false
	}
	if verdict != offset.OriginalUnknown {
		return true
	}
	_, ordered := c.doubted.first(name)
	c.doubted.add(name, cp.First)
	return ordered || !original.NameTaken
}

// InDoubt reports whether the copy's record, or a newer one with its name, was accepted although its original is unknown.
func (c *Copies) InDoubt(cp Copy, name Name) bool {
	first, known := c.doubted.first(name)
	return known && first >= cp.First
}

// NameUsed notes a producer's replacement or cancel at an offset.
func (c *Copies) NameUsed(offsets *offset.Tracker, name Name, at int64) {
	c.EndDoubt(name)
	originalsUnknown := offsets.HasDeleted() || at < c.LostBelow
	if name.Name != nil && originalsUnknown {
		c.recent.add(name, at)
	}
}

// EndDoubt notes a producer's replacement or cancel that was found ahead of the reading position.
func (c *Copies) EndDoubt(name Name) { c.doubted.remove(name) }

// CaughtUp frees what only the copies of earlier owners need.
func (c *Copies) CaughtUp() {
	c.doubted = doubtedNames{}
	c.holders = nil
	c.caughtUp = true
}

// Rewind prepares for reading the log again.
func (c *Copies) Rewind() { *c = Copies{Earlier: c.Earlier, LostBelow: c.LostBelow} }

// recentNameCount is how many of the latest cancelled or replaced delay-names are remembered, at least. Few suffice, because a
// carried copy that races with a cancel is near that cancel in the log.
const recentNameCount = 1 << 10

var (
	nameSeed = maphash.MakeSeed()
	keySeed  = maphash.MakeSeed()
)

// Name is the value of a delay-name or delay-cancel header, with the record's key. A record cancels or replaces an earlier one with
// the same name if their keys are equal, or if neither name has PerKey set.
type Name struct {
	Name, Key []byte // Name is nil if the record has none
	PerKey    bool
}

// Hashes returns two hashes of a delay-name. The first covers the name and the record's key. The second covers the name alone,
// unless names are per key. A record cancels or replaces an earlier one if they have either hash in common.
func (name Name) Hashes() [2]uint64 {
	alone := maphash.Bytes(nameSeed, name.Name)
	withKey := alone ^ maphash.Bytes(keySeed, name.Key)
	if name.PerKey {
		return [2]uint64{withKey, withKey}
	}
	return [2]uint64{withKey, alone}
}

// recentNames remembers the most recently cancelled or replaced delay-names. A copy of a record can reach the log after that
// record's cancel, and must be rejected. If Kafka has deleted the original, only the name shows this. The zero value is empty.
type recentNames struct {
	newer, older map[uint64]int64 // offset of the latest cancel or replacement, by each hash of its name
}

func (r *recentNames) add(name Name, at int64) {
	if r.newer == nil || len(r.newer) >= 2*recentNameCount {
		r.older = r.newer
		r.newer = map[uint64]int64{}
	}
	for _, hash := range name.Hashes() {
		r.newer[hash] = at
	}
}

// usedAfter reports whether a record after offset at has replaced or cancelled the record with this name.
func (r *recentNames) usedAfter(name Name, at int64) bool {
	h := name.Hashes()
	return max(r.newer[h[0]], r.older[h[0]], r.newer[h[1]], r.older[h[1]]) > at
}

// maxDoubtedNames bounds the memory of doubtedNames to about 10 MB.
const maxDoubtedNames = 1 << 18

// doubtedNames remembers the delay-names of the copies that were accepted although their originals are unknown. Two such copies can
// have one name, if the older record was replaced while it was copied. Their order in the log does not say which record is newer,
// but their first offsets do. The zero value is empty.
type doubtedNames struct {
	firsts map[uint64]int64 // by the hash of a name, the offset at which its newest record was first written
}

func scopeHash(name Name) uint64 { return name.Hashes()[1] }

func (d *doubtedNames) full() bool { return len(d.firsts) >= maxDoubtedNames }

func (d *doubtedNames) add(name Name, first int64) {
	if d.firsts == nil {
		d.firsts = map[uint64]int64{}
	}
	if _, known := d.first(name); known || !d.full() {
		d.firsts[scopeHash(name)] = first
	}
}

func (d *doubtedNames) first(name Name) (first int64, known bool) {
	if len(d.firsts) == 0 {
		return 0, false
	}
	first, known = d.firsts[scopeHash(name)]
	return first, known
}

// remove forgets a name that a producer's record has replaced or cancelled.
func (d *doubtedNames) remove(name Name) {
	if len(d.firsts) > 0 && name.Name != nil {
		delete(d.firsts, scopeHash(name))
	}
}

// A copy that is accepted in doubt can end another such copy that has its delay-name. A predicted commit does not list the ended
// one, so the later copy must end it again in every rebuild, even once it is complete itself.

// maxCopyHolders bounds the memory of a rebuild's copyHolders to about 10 MB.
const maxCopyHolders = 1 << 18

// copyHolders has the pending copy that holds each delay-name, by the name's hash.
type copyHolders map[uint64]copyHolder

type copyHolder struct{ at, first int64 }

// Holds notes that the copy at an offset, which an earlier owner accepted, is pending under a predicted commit.
func (c *Copies) Holds(cp Copy, name Name, at int64) {
	if c.caughtUp || len(c.holders) >= maxCopyHolders {
		return
	}
	if c.holders == nil {
		c.holders = copyHolders{}
	}
	c.holders[scopeHash(name)] = copyHolder{at, cp.First}
}

// Outdates returns the offset of the copy that a completed copy ends: one of the same record, or of an older one with its name.
// It never ends a newer record, because a rejected copy counts as accepted once commits have forgotten its verdict.
func (c *Copies) Outdates(cp Copy, name Name) (at int64, found bool) {
	holder, found := c.holders[scopeHash(name)]
	return holder.at, found && holder.first <= cp.First
}
