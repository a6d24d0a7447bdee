package evidence

import (
	"cmp"
	"fmt"
	"time"

	"delay-scheduler/internal/offset"
)

// Action is what happens to a partition's overdue records.
type Action uint8

// The actions.
const (
	Send        Action = iota // they are sent, except those that the commit lists as done
	SendAndWarn               // they are sent, and may be duplicates
	Hold                      // they wait for an operator's decision
)

// Decision says how a partition starts.
type Decision struct {
	Action Action
	Why    string       // empty if Action is Send
	Hold   *offset.Hold // the records to hold; set if Action is Hold
	// Unordered, if set, makes the hold conditional: it begins only if a record shows that one of those groups has continued.
	Unordered *Unordered
	// ReadFirst is true if nothing may be sent before the log is read to its end, because no commit says where its last
	// cancel or copy is.
	ReadFirst bool
	// Verdicts, if ReadFirst is true, is the known commit that says of most copies whether they were accepted. It may be nil.
	Verdicts *offset.Set
	// OtherGroup, if Action is Hold, names a scheduler group that has more progress than ours.
	OtherGroup string
	// Elsewhere is set only for our own commit. Otherwise the hold covers every overdue record.
	Elsewhere Elsewhere
	// StrictFrom is the offset from which a delay of ambiguous byte order is refused, unless our own commit has one.
	StrictFrom int64
}

// SentAnyway tells the operator what follows from SendAndWarn.
const SentAnyway = "the overdue records that are read are sent, and may be duplicates"

// row is one line of the table.
type row struct {
	when   func(*situation) bool
	action Action
	why    func(*situation) string
	hold   func(*situation) *offset.Hold // nil: the overdue records
}

// table leads from the evidence to the action. The first row that applies decides.
var table = []row{
	{when: otherGroupIsAhead, action: Hold, why: whyBehind, hold: sentByOthers},
	{when: commitIs(Own), action: Send},
	{when: restoredAfterCrash, action: Hold, why: text(whyExpired + "the last run did not stop cleanly" + onlyIncomplete)},
	{when: restoredUnderExactlyOnce, action: Hold, why: text(whyExpired + "exactly-once cannot rule out a later run" + onlyIncomplete)},
	{when: commitIs(Restored), action: Send},
	{when: commitIs(Mirrored), action: Hold, why: text("the commit was written for another topic id: a mirror copied it, or the topic was recreated")},
	{when: commitIs(Damaged), action: Hold, why: text("the commit metadata is damaged, or a later release wrote it")},
	{when: rewrittenUnderExactlyOnce, action: Hold, why: text("another program wrote the commit, and delivery is exactly-once")},
	{when: setBackWithoutHold, action: SendAndWarn, why: whySetBack},
	{when: hasCheckpoint, action: Hold, why: lostAnd(checkpointText)},
	{when: movedWithProgress, action: Hold, why: lostAnd(text("the progress topic lists records that this group has completed"))},
	{when: otherGroupHasRead, action: Hold, why: lostAnd(otherGroupText)},
	{when: progressUnreadable, action: Hold, why: lostAnd(progressErrText)},
	{when: (*situation).mayHaveExpired, action: Hold, why: lostAnd(ageText)},
	{when: readerHasFinished, action: Hold, why: whyReader, hold: finishedByReader},
	{when: hasFrameworkRetries, action: Hold, why: text(whyFramework), hold: frameworkRetries},
	{when: movedWithoutTrace, action: SendAndWarn, why: lostAnd(text("nothing says which records were delivered before"))},
	{when: otherGroupsUnknown, action: SendAndWarn, why: lostAnd(othersErrText)},
}

// Decide applies the table. If no row applies, this is a first start and the overdue records are sent.
func Decide(f Facts) Decision {
	s := newSituation(f)
	for _, r := range table {
		if r.appliesTo(s) {
			return r.decide(s)
		}
	}
	return Decision{StrictFrom: s.strictFrom(Send)}
}

// appliesTo leaves out a hold of the overdue records if there are none to read. Records written later were not sent before.
func (r row) appliesTo(s *situation) bool {
	holdsOverdue := r.action == Hold && r.hold == nil
	if holdsOverdue && s.FirstWritten.IsZero() {
		return false
	}
	return r.when(s)
}

func (r row) decide(s *situation) Decision {
	d := Decision{Action: r.action, StrictFrom: s.strictFrom(r.action)}
	if s.commit == Own {
		d.Elsewhere = s.elsewhere()
	}
	if r.action == Send {
		// A record may show that the hold is too narrow. An operator decides only after the whole log was checked for that.
		undecided := s.own.Hold != nil && !s.own.Hold.Decided
		mayBeTooNarrow := undecided && d.Elsewhere.RefusedBelow > s.Committed
		d.ReadFirst = mayBeTooNarrow || s.commit == Restored
		return d
	}
	d.Why = r.why(s)
	d.ReadFirst = true
	if s.commit != Restored { // That commit has them itself.
		d.Verdicts = s.latestVerdicts()
	}
	if r.action == Hold {
		d.OtherGroup = s.leadingGroup()
		d.Unordered = s.unordered()
	}
	switch {
	case r.hold != nil:
		d.Hold = r.hold(s)
	case r.action == Hold:
		d.Hold = &offset.Hold{From: s.readsFrom(), Below: s.LogEnd, Due: s.Now.UnixMilli()}
	}
	return d
}

// readsFrom returns the offset at which reading starts.
func (s *situation) readsFrom() int64 {
	return max(s.commit.ReadsFrom(s.TopicID, s.Committed, s.Metadata), s.LogStart)
}

func commitIs(kind Commit) func(*situation) bool {
	return func(s *situation) bool { return s.commit == kind }
}

func otherGroupIsAhead(s *situation) bool { return len(s.ahead()) > 0 }

func rewrittenUnderExactlyOnce(s *situation) bool { return s.commit == Rewritten && s.ExactlyOnce }

// setBackWithoutHold excludes a partition with held records, because a reset is no decision about them.
func setBackWithoutHold(s *situation) bool { return s.setBack() && !s.last.Held }

func hasCheckpoint(s *situation) bool { return s.last != nil }

// movedWithProgress needs a commit, because progress records have no topic id, and a recreated topic has no commit.
func movedWithProgress(s *situation) bool { return s.commit.moved() && s.HasProgress }

func otherGroupHasRead(s *situation) bool { return len(s.Others) > 0 }

func progressUnreadable(s *situation) bool { return s.ProgressErr != "" }

func hasFrameworkRetries(s *situation) bool { return s.FrameworkBelow > 0 }

func movedWithoutTrace(s *situation) bool {
	_, known := s.completeBelow()
	return s.commit.moved() && !known && s.LogEnd > 0
}

func otherGroupsUnknown(s *situation) bool { return s.OthersErr != "" && !s.FirstWritten.IsZero() }

func sentByOthers(s *situation) *offset.Hold {
	h := &offset.Hold{From: s.readsFrom()}
	for _, o := range s.ahead() {
		h.Below = max(h.Below, min(o.Reached, s.LogEnd))
		h.Due = max(h.Due, o.sentUntil(s.own, s.Now.UnixMilli()))
	}
	return h
}

// longestRetry is above any retry's delay. A framework's retries are held even if they are not due yet, because its own
// consumers may still run.
const longestRetry = 365 * 24 * time.Hour

func frameworkRetries(s *situation) *offset.Hold { return s.retriesBelow(s.FrameworkBelow) }

func (s *situation) retriesBelow(below int64) *offset.Hold {
	return &offset.Hold{From: s.readsFrom(), Below: below, Due: s.Now.Add(longestRetry).UnixMilli()}
}

const whyFramework = "only a pattern matches the topic, and it begins with retries of Spring Kafka or SmallRye, which that framework may have finished"

func text(why string) func(*situation) string {
	return func(*situation) string { return why }
}

// lostAnd puts what happened to the commit before the evidence.
func lostAnd(evidence func(*situation) string) func(*situation) string {
	return func(s *situation) string {
		if s.commit.moved() {
			return fmt.Sprintf("the offset was set to %d by hand or by another program, and %s", s.Committed, evidence(s))
		}
		return "this group has no commit, and " + evidence(s)
	}
}

func whyBehind(s *situation) string {
	group := s.ahead()[0].group
	if s.unordered() != nil {
		return fmt.Sprintf("scheduler group %q may have continued since this group's commit", group)
	}
	return WhyContinued(group)
}

func whySetBack(s *situation) string {
	return fmt.Sprintf("the offset was set back from at least %d to %d", s.last.Offset, s.Committed)
}

func checkpointText(s *situation) string {
	return fmt.Sprintf("this group had committed offset %d before", s.last.Offset)
}

func otherGroupText(s *situation) string {
	return fmt.Sprintf("scheduler group %q has read the partition", s.Others[0].Group)
}

func progressErrText(s *situation) string {
	return "the progress topic cannot be searched for earlier commits (" + s.ProgressErr + ")"
}

func othersErrText(s *situation) string {
	return "the search for other scheduler groups is incomplete (" + s.OthersErr + ")"
}

func ageText(s *situation) string {
	return fmt.Sprintf("the first record is %v old, while commits expire after %v", s.age().Round(time.Second), s.KeptFor)
}

// DefaultKeptFor is Kafka's default offsets.retention.minutes, which is assumed if the brokers do not tell theirs.
const DefaultKeptFor = 7 * 24 * time.Hour

// Continues tells the operator of a restored commit that leads to no hold.
const Continues = "the commit has expired: the scheduler continues from its copy in the progress topic"

const (
	whyExpired     = "the commit has expired, and "
	onlyIncomplete = "; the records that its checkpoint lists as sent are not held, so --overdue send repeats at most what was sent later, " +
		"while --since would drop records that were waiting for a pause"
)

// ExpiredCommit returns the completed set of a handover or the checkpoint if it may replace the commit, and otherwise nil. The caller
// loads the set's progress records, and calls RestoreCommit unless they are gone.
func (f *Facts) ExpiredCommit() *offset.Set {
	s := newSituation(*f)
	if set := s.handedOver(); set != nil {
		return set
	}
	switch {
	case s.commit != NoCommit, s.last == nil:
		return nil
	case s.CheckpointAge <= cmp.Or(s.KeptFor, DefaultKeptFor): // Somebody has deleted the commit.
		return nil
	case s.TopicID == offset.TopicID{}, s.TopicID != s.last.TopicID: // A recreated topic loses its commits too.
		return nil
	case otherGroupHasRead(s), s.OthersErr != "":
		return nil
	}
	set, err := offset.Decode(s.last.Commit, s.TopicID, s.last.Offset)
	if err != nil || !allowsExactHold(s.last.Commit) {
		return nil
	}
	return set.Outdated(s.last.Drained)
}

// allowsExactHold reports whether a new hold would cover just the overdue records that a commit lacks. It overrides a prediction,
// and cannot be combined with a hold on the whole log.
func allowsExactHold(metadata string) bool {
	info, _ := offset.Inspect(metadata) // The caller has decoded it.
	predicted := info.Progress == nil && len(info.Segments) > 0 || info.Progress != nil && info.Progress.Converting
	holdsLog := info.Hold != nil && info.Hold.Due == offset.Everything
	return !predicted && !holdsLog
}

// RestoreCommit puts the commit that ExpiredCommit has chosen in place of the group's. Reading then starts at its offset.
func (f *Facts) RestoreCommit() {
	if newSituation(*f).handedOver() != nil {
		f.Checkpoint = f.Handover
	}
	f.Committed = f.Checkpoint.Offset
	f.Metadata = f.Checkpoint.Commit
	f.restored = true
}

// Commit returns the kind of the partition's commit.
func (f *Facts) Commit() Commit {
	if f.restored {
		return Restored
	}
	return Classify(f.TopicID, f.Committed, f.Metadata)
}

func restoredAfterCrash(s *situation) bool { return s.commit == Restored && !s.last.Drained }

// restoredUnderExactlyOnce applies even after a clean stop, because a later run may have ended before its first checkpoint.
// A handover has the last commit itself.
func restoredUnderExactlyOnce(s *situation) bool {
	return s.commit == Restored && s.ExactlyOnce && s.last != s.Handover
}

// strictFrom returns the offset from which ambiguous delays are refused, if the partition's own commit does not say. A record that
// an earlier run may have accepted must not be refused: it would count as overdue, and an operator may drop those.
func (s *situation) strictFrom(action Action) int64 {
	if s.commit == Own || s.commit == Restored {
		return s.LogEnd
	}
	if s.last == nil && len(s.Others) == 0 {
		isFirstStart := s.commit.Missing() && action == Send
		if isFirstStart {
			return 0
		}
		return s.LogEnd
	}
	var from int64
	if s.last != nil {
		from = s.strictFromOf(s.last.Offset, cmp.Or(s.last.Commit, s.last.Metadata))
	}
	for _, o := range s.Others {
		from = max(from, s.strictFromOf(o.Offset, o.Metadata))
	}
	return from
}

func (s *situation) strictFromOf(committed int64, metadata string) int64 {
	set, err := offset.Decode(metadata, s.TopicID, committed)
	if err != nil {
		return s.LogEnd
	}
	return min(set.Readings(false, s.LogEnd).StrictFrom(), s.LogEnd)
}

// Gap describes the offsets below a partition's first read that no commit calls complete. A gap between a commit and the
// log's start is not included: the reader finds that one.
type Gap struct {
	// Lost counts the offsets that Kafka deleted above the last known commit.
	Lost int64
	// Unaccounted, if not empty, tells the operator of offsets that may have had pending records.
	Unaccounted string
}

// FindGap compares where reading starts with the last known commit of any scheduler group. It needs no record.
func FindGap(f Facts) Gap {
	s := newSituation(f)
	switch {
	case s.commit.Missing():
		return s.deleted()
	case s.commit.moved():
		return s.skipped()
	}
	return Gap{}
}

// completeBelow returns the highest offset that a scheduler is known to have committed.
func (s *situation) completeBelow() (below int64, known bool) {
	below = s.elsewhere().Below
	if s.last != nil {
		below = max(below, s.last.Offset)
	}
	return below, s.last != nil || len(s.others) > 0
}

func (s *situation) deleted() Gap {
	from, known := s.completeBelow()
	if s.commit == Unstarted { // The deleted records may have been another program's.
		from = max(from, s.Committed)
		known = false
	}
	switch {
	case s.LogStart <= from:
		return Gap{}
	case known:
		return Gap{Lost: s.LogStart - from}
	}
	return Gap{Unaccounted: fmt.Sprintf("the log's start was deleted, and no commit says whether the records at offsets %d to %d were sent: "+
		"if a scheduler was to deliver them, compare with the targets and have the producers send the missing ones again", from, s.LogStart-1)}
}

func (s *situation) skipped() Gap {
	from, known := s.completeBelow()
	if !known || s.Committed > s.LogEnd { // The warning about the offset covers the first case, and a hold the second.
		return Gap{}
	}
	gap := Gap{Lost: max(min(s.Committed, s.LogStart)-from, 0)}
	from = max(from, s.LogStart)
	if from < s.Committed {
		gap.Unaccounted = fmt.Sprintf("the offset was moved forward past offsets %d to %d, and pending records among them will not be sent: "+
			"look at them with scheduler explain, and have the producers send them again", from, s.Committed-1)
	}
	return gap
}
