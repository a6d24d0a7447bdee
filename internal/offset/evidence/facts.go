// Package evidence decides how a source partition starts: whether its overdue records are sent or held, and whether
// records are missing. The partition loop acts on the decision, and "scheduler check" reports it beforehand.
//
// The rule is that a record which may have been sent is held or stays pending, and the operator is told why. The table
// is in decide.go. The package does no I/O and keeps no state.
package evidence

import (
	"errors"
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
