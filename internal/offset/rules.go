package offset

// The writer of a stored ds1 commit may have read some headers differently, even with the same settings: this "former reading"
// (delay.Parser.Released) refuses an RFC 3339 time, for example. A record with such headers is a "reread record". A commit's
// due-time cutoff is valid only for the due times that its writer computed. So a segment that covers a reread record is marked,
// which tells its reader that the former reading was not used. The mark is an entry for refusedLane that counts no record as done.

const (
	// laterMark is only read. Stored commits may have it XORed into their hash of the settings for due times.
	laterMark = 0x6c617465
	// extendedMark is XORed into the hash of the settings after Tracker.MarkExtended. It changes the upper 32 bits, which hash
	// the settings for refusing records. A reader of the commit then knows that its writer may have refused different records.
	extendedMark = 0x6473326e << 32
)

var rereadMark = laneHorizon{id: refusedLane, done: noKey}

// Former holds the due time and lane of a reread record in the former reading.
type Former struct {
	Due       int64
	Lane      uint64
	FromRules bool
}

// rules holds the fingerprint: a hash of the settings that decide a record's due time and lane, and whether it is refused. It
// also tracks the reread records.
type rules struct {
	fingerprint uint64
	extended    bool // a refused record has a header that the former reading ignores; see MarkExtended

	end        int64  // the offset after the last reread record
	former     Former // the former reading of the record at end-1
	skippedEnd int64  // the field end as restored from a commit, for records that this tracker may skip instead of reading
}

// MarkExtended tells the tracker that the next record is refused and has a header that the former reading ignores. Call it before
// Read.
//
// An earlier owner may have found this record valid and left it pending. So the tracker stops assuming that earlier owners have
// dead-lettered the refused records. It also changes the hash of the settings in all later commits.
func (t *Tracker) MarkExtended() {
	if r := &t.rules; !r.extended {
		r.extended = true
		r.fingerprint ^= extendedMark
		t.restored.distrustRefusals()
	}
}

// MarkReread notes that the record at offset is a reread record; f is its former reading. Call
// it before passing the record to Read, Keep or Advance.
func (t *Tracker) MarkReread(offset int64, f Former) {
	if offset >= t.next {
		t.rules.addReread(offset, f)
	}
}

func (r *rules) addReread(offset int64, f Former) {
	if f.Due == Refused {
		f.Lane = refusedLane
	}
	r.end = offset + 1
	r.former = f
}

// formerOf returns the former reading of the record at an offset, or nil if MarkReread was not just called for it.
func (r *rules) formerOf(offset int64) *Former {
	if r.end != offset+1 {
		return nil
	}
	return &r.former
}

// rereadEnd returns the offset after the last reread record, whether this tracker read or skipped it.
func (r *rules) rereadEnd() int64 { return max(r.end, r.skippedEnd) }

// markRereads flags a commit that covers a reread record, by prepending a dummy entry to its lanes. Only records at or above the
// given offset count.
func (r *rules) markRereads(lanes []laneHorizon, from int64) []laneHorizon {
	if r.rereadEnd() <= from {
		return lanes
	}
	return append([]laneHorizon{rereadMark}, lanes...)
}

// marked reports whether s is flagged as covering a reread record. The flag is a dummy lane entry.
func (s *segment) marked() bool { return len(s.lanes) > 0 && s.lanes[0].id == refusedLane }

// horizons returns, for each lane of s that lags behind the others, the due time and offset up to which its records are done. It
// leaves out the dummy lane entry that flags reread records (see marked).
func (s *segment) horizons() []laneHorizon {
	if s.marked() {
		return s.lanes[1:]
	}
	return s.lanes
}

// SameDues reports whether two configurations give records the same due times and lanes: the one under which s was written, and
// the one whose hash is fingerprint.
func (s *Set) SameDues(fingerprint uint64) bool {
	return uint32(s.Fingerprint) == uint32(fingerprint) || uint32(s.Fingerprint) == uint32(fingerprint)^laterMark
}

// sameRules is like SameDues, but also requires that both settings refuse the same records.
func (s *Set) sameRules(fingerprint uint64) bool {
	return s.SameDues(fingerprint) && s.Fingerprint>>32 == fingerprint>>32
}
