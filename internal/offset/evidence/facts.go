// Package evidence decides how a source partition starts: whether its overdue records are sent or held, and whether
// records are missing. The partition loop acts on the decision, and "scheduler check" reports it beforehand.
//
// The rule is that a record which may have been sent is held or stays pending, and the operator is told why. The table
// is in decide.go. The package does no I/O and keeps no state.
package evidence

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/internal/offset"
)

// Facts is what is known of a source partition when its reading starts.
type Facts struct {
	Traces

	TopicID     offset.TopicID
	Committed   int64 // the group's committed offset; -1: none
	Metadata    string
	Epoch       offset.Epoch // the commit's leader epoch
	ExactlyOnce bool
	restored    bool // Committed and Metadata are the checkpoint's; see RestoreCommit

	LogStart, LogEnd int64
	Now              time.Time
	// FirstWritten is the timestamp of the first record to read. It is zero if the log had none at the assignment.
	FirstWritten time.Time
	// LogBegan is when the broker appended offset 0. It is zero unless that is the first record to read, and has the broker's time.
	LogBegan time.Time
	// KeptFor is the brokers' offsets.retention.minutes, or 0 if it is unknown.
	KeptFor time.Duration
	// FrameworkBelow is set if only a pattern matches the topic, and another framework's retries precede the first record that
	// was written for the scheduler. It is that record's offset.
	FrameworkBelow int64
	// Left names the group to which the whole topic is left. The partition does not start while it is set.
	Left Left
	// Reader is the furthest commit of another program on a retry topic to which our group is new, or nil.
	Reader *OtherCommit
	// Handover is the commit of a scheduler group that has just handed the topic over, or nil.
	Handover *Checkpoint
}

// SetFirstRecord adds the first record to read. appendTime is true if the broker has set its timestamp.
func (f *Facts) SetFirstRecord(at, timestamp int64, appendTime bool) {
	f.FirstWritten = time.UnixMilli(timestamp)
	if at == 0 && appendTime {
		f.LogBegan = f.FirstWritten
	}
}

// WasRead reports whether our group has a real commit or a checkpoint of the partition.
func (f *Facts) WasRead() bool {
	return !Classify(f.TopicID, f.Committed, f.Metadata).Missing() || f.hasCheckpointOfThisLog()
}

// hasCheckpointOfThisLog is false for the checkpoint of a deleted topic that had the same name. Without topic ids, only the
// order of the appends shows that.
func (f *Facts) hasCheckpointOfThisLog() bool {
	if f.Checkpoint == nil {
		return false
	}
	var none offset.TopicID
	if f.TopicID != none && f.Checkpoint.TopicID != none {
		return f.TopicID == f.Checkpoint.TopicID
	}
	return f.CheckpointAt.IsZero() || !f.LogBegan.After(f.CheckpointAt)
}

// Traces are the signs of earlier deliveries that outlast the group's commit.
type Traces struct {
	Checkpoint *Checkpoint // the group's latest checkpoint of the partition, or nil
	// CheckpointAt is when the broker appended the checkpoint, or zero if that is unknown.
	CheckpointAt time.Time
	// CheckpointAge is how old the checkpoint was when it was found.
	CheckpointAge time.Duration
	// HasProgress is true if the progress topic has completed offsets of the partition. It may have them without a checkpoint.
	HasProgress bool
	// ProgressErr says why the progress topic could not be searched. Like OthersErr, it is set only once the search is given up.
	ProgressErr string

	Others []OtherCommit
	// OthersErr says why the search for other scheduler groups is incomplete.
	OthersErr string
}

// OtherCommit is another scheduler group's commit for the same partition.
type OtherCommit struct {
	Group    string
	Offset   int64
	Metadata string
	Epoch    offset.Epoch
	Stopped  bool // the group is known to have no members
}

// Commit is a kind of commit.
type Commit uint8

// The kinds of commit.
const (
	NoCommit  Commit = iota // it has expired, was deleted or never existed
	Unstarted               // offset.Candidate: the topic has had no record for the scheduler
	Own                     // a scheduler wrote it for this log
	ByHand                  // it has no metadata, as after kafka-consumer-groups --reset-offsets
	Rewritten               // another program wrote the metadata, or changed the offset and kept ours
	Damaged                 // a scheduler wrote it, and it cannot be decoded
	Mirrored                // it was written for another topic id
	Restored                // it has expired, and the checkpoint has a copy; only Facts.Commit returns this kind
)

// Classify returns the kind of a partition's commit.
func Classify(id offset.TopicID, committed int64, metadata string) Commit {
	if committed < 0 {
		return NoCommit
	}
	if metadata == offset.Candidate {
		return Unstarted
	}
	if _, copied := offset.Copied(metadata, id, committed); copied {
		return Mirrored
	}
	switch _, err := offset.Decode(metadata, id, committed); {
	case err == nil:
		return Own
	case errors.Is(err, offset.ErrNone):
		return ByHand
	case errors.Is(err, offset.ErrForeign), errors.Is(err, offset.ErrOtherOffset):
		return Rewritten
	}
	return Damaged
}

// NeedsCheckpoint reports whether the decision for this kind of commit depends on the progress topic. A damaged or mirrored
// commit leads to a hold in any case, but only the checkpoint says which copies were rejected.
func (c Commit) NeedsCheckpoint() bool { return c != Own && c != Unstarted }

// moved reports whether something other than a scheduler has set the offset.
func (c Commit) moved() bool { return c == ByHand || c == Rewritten }

// Missing reports whether no scheduler of the group is known to have read the partition.
func (c Commit) Missing() bool { return c == NoCommit || c == Unstarted }

// ReadsFrom returns the offset at which reading starts after a commit of this kind, or -1 for the log's start.
func (c Commit) ReadsFrom(id offset.TopicID, committed int64, metadata string) int64 {
	switch {
	case c.Missing():
		return -1
	case c == Mirrored:
		from, _ := offset.Copied(metadata, id, committed)
		return from
	}
	return committed
}

// situation is the facts with what follows from them.
type situation struct {
	Facts

	commit Commit
	own    offset.Info // valid if commit is Own
	last   *Checkpoint // the latest known commit of our group; nil if there is none for this log
	others []other     // the other groups' commits that were written for this log
}

func newSituation(f Facts) *situation {
	f.Others = slices.DeleteFunc(slices.Clone(f.Others), func(c OtherCommit) bool { return c.sentNothing(f.TopicID) })
	s := &situation{Facts: f, commit: f.Commit(), others: decodeOthers(f)}
	if f.hasCheckpointOfThisLog() {
		s.last = f.Checkpoint
	}
	info, err := offset.Inspect(f.Metadata)
	switch {
	case err != nil:
	case s.commit == Own:
		s.own = info
	case s.commit == Rewritten: // The metadata repeats the offset with which it was written.
		s.last = &Checkpoint{Offset: info.Offset, Held: undecided(info.Hold), Metadata: f.Metadata}
	}
	return s
}

func undecided(h *offset.Hold) bool { return h != nil && !h.Decided }

// setBack reports whether the offset was provably moved back. A checkpoint is never ahead of the commit that it stands for.
func (s *situation) setBack() bool {
	return s.commit.moved() && s.last != nil && s.Committed < s.last.Offset
}

// latestVerdicts returns the checkpoint's or another group's commit that has judged the most copies, or nil.
func (s *situation) latestVerdicts() (latest *offset.Set) {
	consider := func(committed int64, metadata string) {
		set, err := offset.Decode(metadata, s.TopicID, committed)
		if err == nil && (latest == nil || set.Judged() > latest.Judged()) {
			latest = set.WithLogStart(s.LogStart)
		}
	}
	if s.last != nil {
		consider(s.last.Offset, s.last.Metadata)
	}
	for _, o := range s.Others {
		consider(o.Offset, o.Metadata)
	}
	return latest
}

// age returns the age of the first record to read.
func (s *situation) age() time.Duration {
	if s.FirstWritten.IsZero() {
		return 0
	}
	return s.Now.Sub(s.FirstWritten)
}

func (s *situation) mayHaveExpired() bool {
	return s.commit == NoCommit && s.KeptFor > 0 && s.age() > s.KeptFor
}

// Partition is a newly assigned source partition, with the kind of its commit.
type Partition struct {
	Topic  string
	ID     int32
	Commit Commit
}

// Lookup is a source of facts beside the commit and the log. Its functions do not block, and are safe for concurrent use.
type Lookup struct {
	// Name completes the sentence "the partition waits for".
	Name   string
	Needed func(Partition) bool
	// Begin returns one search for all the partitions.
	Begin func([]Partition) Search
}

// Search is one use of a Lookup. Its methods are not called concurrently.
type Search interface {
	// Continue returns nil once the brokers have answered, even if with a refusal. After an error it may be called again.
	Continue(ctx context.Context) error
	// AddTo adds what is known of a partition so far. incomplete is nil if Continue has succeeded.
	AddTo(f *Facts, p Partition, incomplete error)
}

// other is another scheduler group's decoded commit.
type other struct {
	offset.Info

	group string
	set   *offset.Set
	// sameLog is false if our commit has a later leader epoch. The log may then have been truncated, and offsets reused.
	sameLog bool
}

// sentNothing reports whether the group has stopped without reading a record. Its offset would not show that, because one pending
// record keeps it at 0.
func (c OtherCommit) sentNothing(id offset.TopicID) bool {
	set, err := offset.Decode(c.Metadata, id, c.Offset)
	if err != nil || !c.Stopped {
		return false
	}
	return set.Completions().Reached() == 0 && set.Hold == nil
}

func decodeOthers(f Facts) (others []other) {
	for _, c := range f.Others {
		set, err := offset.Decode(c.Metadata, f.TopicID, c.Offset)
		if err != nil {
			continue
		}
		info, _ := offset.Inspect(c.Metadata) // It was decoded above.
		sameLog := f.Epoch.Number() <= c.Epoch.Number()
		others = append(others, other{Info: info, group: c.Group, set: set, sameLog: sameLog})
	}
	return others
}

// horizon returns the latest due time, in epoch ms, of the records that a commit counts as done above its offset. It is 0
// if the commit does not say.
func horizon(info offset.Info) (due int64) {
	if p := info.Progress; p != nil && p.Horizon != nil {
		due = max(due, p.Horizon.Due)
	}
	for _, segment := range info.Segments {
		if segment.Horizon != nil {
			due = max(due, segment.Horizon.Due)
		}
		for _, lane := range segment.Lanes {
			due = max(due, lane.Horizon.Due)
		}
	}
	return due
}

// horizonFrom is like horizon, but ignores the segments that end below an offset.
func (o other) horizonFrom(from int64) int64 {
	info := o.Info
	info.Segments = nil
	for _, segment := range o.Segments {
		if segment.To > from {
			info.Segments = append(info.Segments, segment)
		}
	}
	return horizon(info)
}

// lead says whether another group has completed records that our commit counts as pending and does not hold.
type lead uint8

const (
	noLead        lead = iota
	leadInRecords      // the commits leave it open, and the records' due times decide
	mayLead            // the commits show it, or nothing can rule it out
)

func (o other) leadOver(own offset.Info, ownSet *offset.Set) lead {
	if o.Reached <= own.Offset || o.coveredBy(own.Hold) {
		return noLead
	}
	if o.Offset > own.Offset || o.Reached > own.Reached {
		return mayLead
	}
	// It may have sent only a part of a backlog.
	order := o.set.Compare(ownSet)
	unordered := order == offset.Diverged && own.Progress == nil
	switch {
	case unordered && DescribesByDueTime(own) && DescribesByDueTime(o.Info):
		return leadInRecords
	case unordered, order == offset.Ahead, o.horizonFrom(own.Offset) > horizon(own):
		return mayLead
	case o.sameLog && o.mayHaveCompletedOurs(own) && o.set.ConflictsWith(ownSet):
		return mayLead
	}
	return noLead
}

// mayHaveCompletedOurs is false if o has sent nothing and refuses other records than we do. It has then only dead-lettered records
// that we still have to send.
func (o other) mayHaveCompletedOurs(own offset.Info) bool {
	sameRefusals := o.Fingerprint>>32 == own.Fingerprint>>32
	return sameRefusals || horizon(o.Info) > 0
}

// DescribesByDueTime reports whether a commit alone can say of any record whether it is complete.
func DescribesByDueTime(info offset.Info) bool {
	holdsLog := info.Hold != nil && info.Hold.Due == offset.Everything
	return info.Progress == nil && !holdsLog
}

// coveredBy reports whether our hold was made with all that o has completed in view. It was not if o has the same hold, because o
// has then taken over from us.
func (o other) coveredBy(h *offset.Hold) bool {
	if h == nil {
		return false
	}
	inherited := o.Hold != nil && o.Hold.Below == h.Below && o.Hold.Due == h.Due
	return !inherited && h.Below >= o.Reached && h.Due >= horizon(o.Info)
}

// sentUntil returns the latest due time of a record that o may have sent and that the commit own counts as pending.
func (o other) sentUntil(own offset.Info, now int64) int64 {
	sameDueTimes := uint32(o.Fingerprint) == uint32(own.Fingerprint)
	if due := horizon(o.Info); due > 0 && sameDueTimes && o.Offset <= own.Offset {
		return due
	}
	return now
}

func (s *situation) ownSet() *offset.Set {
	set, _ := offset.Decode(s.Metadata, s.TopicID, s.Committed) // Classify has decoded it.
	return set
}

// ahead returns the other groups that may have continued since our own commit.
func (s *situation) ahead() (ahead []other) {
	if s.commit != Own {
		return nil
	}
	ownSet := s.ownSet()
	for _, o := range s.others {
		if o.leadOver(s.own, ownSet) != noLead {
			ahead = append(ahead, o)
		}
	}
	return ahead
}

// leadingGroup returns a group whose progress ours lacks, or "".
func (s *situation) leadingGroup() string {
	candidates := s.others
	if s.commit == Own {
		candidates = s.ahead()
	}
	if len(candidates) == 0 {
		return ""
	}
	return candidates[0].group
}

// Elsewhere says which records other scheduler groups have completed, whatever their due times.
type Elsewhere struct {
	Below int64 // every record below this offset
	// RefusedBelow: the records below this offset that are dead-lettered as soon as they are read.
	RefusedBelow int64
}

func (s *situation) elsewhere() (e Elsewhere) {
	for _, o := range s.others {
		e.Below = max(e.Below, o.Offset)
		e.RefusedBelow = max(e.RefusedBelow, o.Reached)
	}
	return e
}

// Unordered has commits that describe their records by due time, and do not show which of them is further. Only the records can.
type Unordered struct {
	Own    *offset.Set
	Others []GroupCommit
}

// GroupCommit is a scheduler group's decoded commit.
type GroupCommit struct {
	Group string
	Set   *offset.Set
}

// Reached returns the offset from which no other group has completed a record.
func (u *Unordered) Reached() (reached int64) {
	for _, o := range u.Others {
		reached = max(reached, o.Set.Reached())
	}
	return reached
}

// WhyContinued is the cause of a hold for which a group's commit or a record is the proof.
func WhyContinued(group string) string {
	return fmt.Sprintf("scheduler group %q has continued since this group's commit", group)
}

// unordered returns nil unless other groups may be ahead of our commit, and the records can tell that of each.
func (s *situation) unordered() *Unordered {
	ahead := s.ahead()
	if len(ahead) == 0 {
		return nil
	}
	u := &Unordered{Own: s.ownSet()}
	for _, o := range ahead {
		if o.leadOver(s.own, u.Own) != leadInRecords {
			return nil
		}
		u.Others = append(u.Others, GroupCommit{Group: o.group, Set: o.set})
	}
	return u
}

// LeftInterval is how often a lookup is repeated while it sets Facts.Left.
const LeftInterval = time.Second

// Left names the group for which all partitions of a topic wait. The zero value is none.
type Left struct {
	Group string
	Kind  LeftKind
}

// LeftKind says why a topic is left to a group.
type LeftKind uint8

// The kinds of Left.
const (
	Undecided   LeftKind = iota // two groups are finding out which of them reads the topic, which takes seconds
	ToScheduler                 // another scheduler group reads it
	ToReader                    // another program's consumer group reads this retry topic
)

// Why explains to an operator why the topic is left alone.
func (l Left) Why() string {
	if l.Kind == ToReader {
		return fmt.Sprintf("the topic is left alone and its retries are not scheduled, because consumer group %q reads it and may retry them itself", l.Group)
	}
	return fmt.Sprintf("the topic is left alone until scheduler group %q has not read it for 10 minutes", l.Group)
}

// Advice tells the operator what to do about a topic that is left alone.
func (l Left) Advice(topic string) string {
	if l.Kind == ToReader {
		return "give the scheduler another retry topic, as scheduler topics create proposes; " +
			"or, if that group only archives or monitors this one, run scheduler offsets take --topic " + topic
	}
	return "if that group is to keep it, let this file no longer list or match it; to move it here now, stop both groups and run scheduler offsets copy"
}

// Predecessor returns the commit of a stopped group that has all that any group is known to have sent, and more than ours. It may be nil.
func (f *Facts) Predecessor() *OtherCommit {
	s := newSituation(*f)
	if !s.lagsOneGroup() {
		return nil
	}
	i := slices.IndexFunc(s.Others, func(c OtherCommit) bool { return c.Group == s.others[0].group && c.Stopped })
	if i < 0 {
		return nil
	}
	return &s.Others[i]
}

func (s *situation) lagsOneGroup() bool {
	if len(s.others) != 1 {
		return false
	}
	if s.commit.Missing() {
		return s.last == nil // Our checkpoint may stand for a later commit.
	}
	other := s.others[0]
	covers := other.Offset >= s.own.Offset && other.Reached >= s.own.Reached
	return otherGroupIsAhead(s) && covers && !other.set.ConflictsWith(s.ownSet())
}

// handedOver returns the completed set of Facts.Handover, or nil unless it can replace the commit.
func (s *situation) handedOver() *offset.Set {
	if s.Handover == nil || !s.lagsOneGroup() {
		return nil
	}
	set, _ := offset.Decode(s.Handover.Commit, s.TopicID, s.Handover.Offset) // CheckpointOf has decoded it.
	return set.Outdated(true)
}

func readerHasFinished(s *situation) bool {
	return s.Reader != nil && s.commit.Missing() && min(s.Reader.Offset, s.LogEnd) > s.LogStart
}

func whyReader(s *situation) string {
	return fmt.Sprintf("consumer group %q has read these retries, and may have finished them as Spring's @RetryableTopic does", s.Reader.Group)
}

func finishedByReader(s *situation) *offset.Hold {
	return s.retriesBelow(min(s.Reader.Offset, s.LogEnd))
}
