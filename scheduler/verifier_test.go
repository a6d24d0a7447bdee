package scheduler

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// producedRecord is what the producer knows of a record. Times are in epoch ms.
type producedRecord struct {
	produced     delay.Record
	original     delay.Message
	target       string
	due, expires int64
	refused      bool
	byNameAt     int64 // when its cancel or replacement was appended
	byPosition   int   // control records that may have cancelled it
	confirmedAt  int64 // when a receipt called it cancelled
	heldUntil    int64
	cancelAsked  bool // a control record names it or a copy, whatever the receipt said
	unjudged     bool // a lost commit had the only verdict on a copy of it
	raced        []racedCopy
	// exposedAt is when Kafka may have removed the version that counts: by a truncation, or by retention after the verdicts
	// were lost. The record may then be lost, but not in silence. 0: never.
	exposedAt int64
	changes   []*change // in log order
}

// verifier checks the deliveries against the produced records. It knows nothing of carried copies.
type verifier struct {
	*harness

	records map[int64]*producedRecord // by first offset
	// The fields below explain the duplicates that at-least-once allows.
	crashes []int64
	forgot  int64               // records sent until then may be repeated
	fenced  map[*fakePort]int64 // when each port's process became a zombie

	drainsRunOut []int64 // when a drain ended before the sends that a truncation waited for were acknowledged

	ruleChanges   ruleChanges
	firstCommitAt atomic.Int64

	lostCommits    []lostCommit
	lostVerdicts   *offset.Set // the commit that was lost last
	onlyExpiry     bool        // commits are lost in no other way
	lossReportedAt int64       // when a process last reported lost records
}

func newVerifier(w *harness) *verifier {
	l := &verifier{harness: w, records: map[int64]*producedRecord{}, fenced: map[*fakePort]int64{}}
	w.group.stored = func(c kafkaio.Commit) {
		l.firstCommitAt.CompareAndSwap(0, nowMilli())
		if w.metadataLimit > 0 && len(c.Metadata) > w.metadataLimit {
			w.t.Errorf("a commit has %d characters", len(c.Metadata))
		}
	}
	return l
}

func nowMilli() int64 { return time.Now().UnixMilli() }

// firstOffset reads the value that a fakeTopic gave to a record, or returns -1.
func firstOffset(value []byte) int64 {
	at, err := strconv.ParseInt(string(bytes.TrimRight(bytes.TrimPrefix(value, []byte("v")), " ")), 10, 64)
	if err != nil {
		return -1
	}
	return at
}

// firstOffsets returns the original offsets of the records sent to a target, in order, even if they were carried.
func (w *harness) firstOffsets(target string) (offsets []int64) {
	for _, s := range w.out.all() {
		if s.target == target {
			offsets = append(offsets, firstOffset(s.message.Value()))
		}
	}
	return offsets
}

func (f *fakeTopic) logEnd() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.end
}

// positions lists where the log has the record with a first offset: the original and its copies.
func (f *fakeTopic) positions(first int64) (offsets []int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expire()
	for _, r := range f.records {
		if firstOffset(r.Value) == first {
			offsets = append(offsets, r.Offset)
		}
	}
	return offsets
}

// put appends a record and registers it for verification.
func (l *verifier) put(headers ...delay.Header) *producedRecord {
	var r delay.Record
	l.topic.putEdited(nowMilli(), func(stored *delay.Record) {
		stored.Headers = headers
		r = *stored
	})
	rules := cmp.Or(l.ruleChanges.right, l.rules)
	req, ref := Source{Rules: rules, Policy: l.policy}.Judge(delay.NewParser(r.Topic, rules), &r)
	rec := &producedRecord{
		original: delay.Pack(&r, &req, ref), target: req.Target, due: req.Due, expires: notEver, refused: ref != nil || req.DueTooLate(),
		byNameAt: notEver, confirmedAt: notEver, produced: r,
	}
	if req.Expires > 0 {
		rec.expires = req.Expires
	}
	l.records[r.Offset] = rec
	return rec
}

// forwarded renders a message as its target would receive it.
func (w *harness) forwarded(m delay.Message, offset, due int64) string {
	out := m.Forward(w.rules, delay.Origin{Topic: "a-delay", Offset: offset, Due: due}, "", new(delay.Space))
	var b strings.Builder
	b.WriteString(string(out.Key) + " " + string(out.Value))
	for _, h := range out.Headers {
		b.WriteString(" " + string(h.Key) + "=" + string(h.Value))
	}
	return b.String()
}

// byZombie reports whether a record was sent at-least-once by a process that had been replaced.
func (l *verifier) byZombie(s sent) bool {
	since, ok := l.fenced[s.port]
	return ok && s.port.room == 0 && s.at.UnixMilli() >= since
}

func (l *verifier) mayRepeat(first, second sent) bool {
	at, window := first.at.UnixMilli(), (2*time.Second + l.out.ack).Milliseconds()
	crashed := slices.ContainsFunc(l.crashes, func(crash int64) bool { return at <= crash && crash <= at+window })
	unacknowledged := slices.ContainsFunc(l.drainsRunOut, func(end int64) bool { return at <= end && end <= at+l.out.ack.Milliseconds() })
	uncommitted := at <= l.forgot || first.port.room == 0 && (crashed || unacknowledged)
	zombie := l.byZombie(first) || l.byZombie(second)
	return uncommitted || zombie || l.repeatsAfterLostCommit(first, second)
}

// fault describes the guarantee that a delivery violates, or returns "".
func (l *verifier) fault(s sent, first int64, rec *producedRecord) string {
	at, deadLetter := s.at.UnixMilli(), s.target == "dlq"
	due, fault := l.dueOf(s, rec)
	revived := rec.revives(s)
	if revived {
		due, fault = rec.dueOfRevived(s)
	}
	refused := rec.refused || due > rec.expires
	switch {
	case fault != "":
		return fault
	case revived: // It may be sent in spite of a cancel.
	case at > rec.confirmedAt && !l.byZombie(s):
		return "its cancellation had been confirmed"
	case rec.byNameAt < due && !refused, rec.byNameAt < s.port.opened.UnixMilli():
		return "it was cancelled in time"
	}
	switch {
	case at < rec.heldUntil && !l.rescheduledByZombie(s, rec):
		return "it was held"
	case at < due && !refused:
		return "that is early"
	case deadLetter && rec.target != "picky" && !refused && at <= l.lastSendTime(due, rec.expires):
		return fmt.Sprintf("nothing is wrong with it: %+v", s.message.Refusal())
	case !s.hasBytesOf(&rec.produced):
		return fmt.Sprintf("%q is not what was produced", s.message)
	case deadLetter && refused:
		return ""
	case deadLetter:
		return l.latenessFault(s, due, rec.expires)
	case at > l.lastSendTime(due, rec.expires), rec.refused, s.target != rec.target:
		return "it belongs elsewhere"
	}
	if got, want := l.forwarded(s.message, s.offset, s.due), l.forwarded(rec.original, first, due); got != want {
		return fmt.Sprintf("it is %q instead of %q", got, want)
	}
	return ""
}

func (r *producedRecord) String() string {
	return fmt.Sprintf("{target %s, due %d, expires %d, refused %t, named %t, cancelled by name at %d, by position %d times, confirmed at %d}",
		r.target, r.due, r.expires, r.refused, r.original.Named(), r.byNameAt, r.byPosition, r.confirmedAt)
}

// verify checks every guarantee. No record may still be pending.
func (l *verifier) verify() {
	l.t.Helper()
	last := map[int64]sent{}
	for _, s := range l.out.all() {
		first := firstOffset(s.message.Value())
		rec := l.records[first]
		if rec == nil {
			l.t.Fatalf("offset %d is a cancel or a control record, and went to %s", s.offset, s.target)
		}
		fault := l.fault(s, first, l.ruleChanges.expectation(s, first, rec))
		if previous, ok := last[first]; ok && !l.mayRepeat(previous, s) && !rec.repeatsAsRacedCopy(previous, s) {
			fault = fmt.Sprintf("it was already sent from offset %d at %d", previous.offset, previous.at.UnixMilli())
		}
		if last[first] = s; fault != "" {
			l.t.Fatalf("record %d went from offset %d to %s at %d, but %s: %v", first, s.offset, s.target, s.at.UnixMilli(), fault, rec)
		}
	}
	for _, first := range slices.Sorted(maps.Keys(l.records)) {
		rec := l.records[first]
		cancelled := rec.byNameAt != notEver || rec.byPosition > 0 || rec.cancelAsked && rec.raced != nil
		reported := rec.exposedAt > 0 && l.lossReportedAt >= rec.exposedAt
		if _, ok := last[first]; !ok && !cancelled && !reported {
			l.t.Fatalf("record %d is lost: %v", first, rec)
		}
	}
	require.False(l.t, l.group.transactions().overlapped, "a partition had two transactions in flight")
}
