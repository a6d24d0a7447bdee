package evidence

import (
	"cmp"
	"time"

	"delay-scheduler/internal/offset"
)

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
