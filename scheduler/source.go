package scheduler

import (
	"strconv"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
)

// Source holds the settings by which the records of one source topic are scheduled.
type Source struct {
	Rules  *delay.Rules
	Policy Policy // nil: not a retry source
	// Attempts is how many retries the policy allows. It is used only for metrics and histories.
	Attempts int
	// Guard is the circuit breaker that delays retries for failing targets. It may be nil.
	Guard Guard
	// CatchUp is the longest time over which a target's backlog is spread after its circuit breaker closes.
	CatchUp time.Duration
	// Fingerprint is a hash of the settings that decide due times and which records are dead-lettered. A commit with another
	// fingerprint cannot tell whether the records that depend on those settings were sent.
	Fingerprint uint64
	// Candidate means that only a pattern matches the topic. It is not scheduled until a record has scheduler headers.
	Candidate bool
	// Carry re-appends pending records to their partition before retention deletes them.
	Carry bool
	// CarryAuto does so only for records that would not leave in time. Carry overrides it.
	CarryAuto bool
	// NamesPerKey makes a cancel or replacement match only records with the same key, not all in the partition with that delay-name.
	// A change applies only to records that no owner of the partition has read yet.
	NamesPerKey bool
	// DueOrder makes a target's overdue records leave in order of due time. Sending then waits while a backlog is read.
	DueOrder bool
	// TenantHeader is the header that names a record's tenant. If it is set, tenants take turns, and Parts.Tenants limits them.
	TenantHeader string
	// Mask hides the values of sensitive headers where a refusal is logged or shown. It may be nil.
	Mask interface {
		Refusal(rec *delay.Record, ref *delay.Refusal) string
	}
}

// MaskedDetail returns the detail of a record's refusal for a log or a page. The dead letter gets the unmasked one.
func (s Source) MaskedDetail(rec *delay.Record, ref *delay.Refusal) string {
	if s.Mask == nil {
		return ref.Detail
	}
	return s.Mask.Refusal(rec, ref)
}

// Judge returns a record's due time and target, or why it must be dead-lettered. It depends only on the record and the
// source, so it gives the same answer in every process and after every restart.
func (s Source) Judge(p *delay.Parser, rec *delay.Record) (delay.Request, *delay.Refusal) {
	req, ref := p.Parse(rec)
	if ref != nil || s.Policy == nil {
		return req, ref
	}
	// A retry always depends on the source's settings, even if a header gives its due time: they decide if it is dead-lettered.
	req.FromRules = true
	// Attempts made during an outage of the consumer (excused ones) do not count against the retry limit.
	interval, why := s.Policy.Next(req.Attempt-req.Excused, p.RetryIdentity(rec), req.Base, req.FirstFailure)
	if why != "" && req.Excused > 0 {
		why += ", and " + strconv.Itoa(int(req.Excused)) + " more did not count"
	}
	if why != "" {
		return req, &delay.Refusal{Reason: delay.ReasonMaxRetryExceeded, Detail: why, FromRules: true}
	}
	if req.HasDue {
		return req, nil
	}
	return req, p.After(&req, interval)
}

// MarkReread handles a record whose headers the writer of a stored commit may have parsed differently. It gives the offset
// tracker the due time and target of that former reading. Call it after parsing the record and before tracking it.
func (s Source) MarkReread(t *offset.Tracker, hold *offset.Hold, p *delay.Parser, rec *delay.Record, req *delay.Request, ref *delay.Refusal) {
	if !p.Last().Reread {
		return
	}
	was, refused := s.Judge(p.Released(), rec)
	f := offset.Former{Due: was.Due, Lane: offset.LaneOf(was.Target), FromRules: was.FromRules}
	if refused != nil {
		f.Due = rec.Timestamp
		f.FromRules = was.FromRules || refused.FromRules
	}
	switch {
	case hold.Fate(rec.Offset, f.Due) != offset.Free:
		f.Lane = offset.HeldLane
		t.MarkHeldRefusal(rec.Offset) // Commits cannot describe a held record by due time, so make them list its offset.
	case refused != nil:
		f.Due = offset.Refused
	}
	t.MarkReread(rec.Offset, f)
}

// JudgePending is like Judge, for a record that was pending before the rules changed. If only a target rule or max_delay refuses
// it, the refusal is deferred: the record keeps its due time and target, and Request.Conflict dead-letters it when it is due.
func (s Source) JudgePending(p *delay.Parser, rec *delay.Record) (delay.Request, *delay.Refusal) {
	req, ref := s.Judge(p, rec)
	if ref == nil || !ref.Reason.Deferrable() {
		return req, ref
	}
	deferred, otherRefusal := s.Judge(p.Lenient(), rec)
	if otherRefusal != nil || deferred.DueTooLate() {
		return req, ref
	}
	if deferred.Conflict == nil {
		deferred.Conflict = ref.WhenDue()
	}
	return deferred, nil
}

// judgeAgain returns what intake made of a pending record.
func (sc *scope) judgeAgain(offsets *offset.Tracker, rec *delay.Record) (delay.Request, *delay.Refusal) {
	if offsets.IsDeferred(rec.Offset) {
		return sc.source.JudgePending(sc.parser, rec)
	}
	return sc.source.Judge(sc.parser, rec)
}

// deferRefusal gives a refused record its due time and target, if it may stay pending. It reports whether it did.
func (in *intake) deferRefusal(offsets *offset.Tracker, rec *delay.Record, req *delay.Request, ref *delay.Refusal) bool {
	if !ref.Reason.Deferrable() {
		return false
	}
	deferred, stillRefused := in.source.JudgePending(in.parser, rec)
	if stillRefused != nil || !decide.MayDefer(offsets, in.claim.TopicID, rec, &deferred) {
		return false
	}
	*req = deferred
	return true
}

// markTooLong tells the tracker if a record that waits for the DLQ exceeds max_delay, whichever rule refused it first.
func (in *intake) markTooLong(offsets *offset.Tracker, rec *delay.Record) {
	req, ref := in.source.JudgePending(in.parser, rec)
	if wait := decide.Delay(&req); ref == nil && wait > in.source.Rules.MaxDelay.Milliseconds() {
		offsets.MarkTooLong(rec.Offset, wait)
	}
}

func (in *intake) markDeferred(offsets *offset.Tracker, at int64, why *delay.Refusal) {
	if offsets.Deferred() == 0 {
		in.log.Warn("the configuration refuses pending records: they are dead-lettered when due, unless you correct it and restart",
			zap.Int64("first_offset", at), zap.Error(why))
	}
	offsets.MarkDeferred(at)
}

// sinceLastDue returns the time since a record's last delivery was due. Without a readable delay-due header, that is very long.
func sinceLastDue(rec *delay.Record, now int64) time.Duration {
	due, err := strconv.ParseInt(string(delay.Find(rec.Headers, delay.HeaderDelayDue)), 10, 64)
	if err != nil {
		due = 0
	}
	return time.Duration(now-min(max(due, 0), now)) * time.Millisecond
}

// useReadings decides how record headers are interpreted. The setting sources[].names applies only to records that no owner of
// the partition has read yet; earlier records keep the old value. The parser is also told from which offset a header with a null
// value counts as absent. logEnd is negative before the first fetch.
func (sc *scope) useReadings(offsets *offset.Tracker, logEnd int64) {
	before := offsets.Readings()
	offsets.ScopeNames(sc.source.NamesPerKey, logEnd)
	r := offsets.Readings()
	sc.parser.KeepNullsBelow(r.NullsFrom())
	wasPerKey, _ := before.Scope()
	switch perKey, from := r.Scope(); {
	case r.Known() && perKey != sc.source.NamesPerKey:
		sc.log.Warn("sources[].names has changed too often since the oldest pending record: names stay scoped to their keys; give all members the same setting")
	case perKey != wasPerKey && sc.claim.Committed >= 0:
		sc.log.Info("the scope of names changes", zap.String("names", scopeName(perKey)), zap.Int64("from", from))
	}
}

// beginStrict refuses delays of ambiguous byte order from an offset on, unless an earlier owner has chosen that offset. The settings
// little-endian and text keep it too, so that their records do not become big-endian after a change to auto.
func (in *intake) beginStrict(offsets *offset.Tracker, from int64) {
	if in.source.Rules.Integers == delay.BigEndian {
		offsets.EndStrict()
		return
	}
	if offsets.BeginStrict(from) {
		in.advanced()
	}
	in.parser.StrictFrom(offsets.Readings().StrictFrom())
}

// markNulls tells the offset tracker whether a header with a null value counted as absent, so that later owners read the record
// the same way.
func (sc *scope) markNulls(offsets *offset.Tracker, rec *delay.Record, ahead bool) {
	switch {
	case !delay.HasNull(rec.Headers):
	case sc.parser.KeepsNulls(rec):
		offsets.PinReadings(rec.Offset)
	default:
		offsets.MarkNull(rec.Offset)
		// Stored commits have this flag for a record with a null header, and their readers expect it. So set the flag, except in
		// the read-ahead scan: there it would invalidate what the commit says about unread records.
		if !ahead {
			offsets.MarkExtended()
		}
	}
}

// scopeName returns the value of the setting sources[].names that corresponds to perKey.
func scopeName(perKey bool) string {
	if perKey {
		return "key"
	}
	return "partition"
}
