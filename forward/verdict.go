package forward

import (
	"errors"
	"fmt"

	"delay-scheduler/delay"
)

var (
	errReplaced        = errors.New("the producer was replaced")
	errProbeUnanswered = &Error{Class: Transient, Err: errors.New("no answer to a trial record")}
)

// action is what happens to a record after a produce error.
type action uint8

const (
	// returnRecord: the record was not written, and its source partition sends it again later.
	returnRecord action = iota
	// reportInDoubt: the record may have been written.
	reportInDoubt
	// deadLetter: the target will never accept the record, so it goes to the dead-letter topic.
	deadLetter
	// requeue: the dead-letter topic failed, so the record is queued for it again.
	requeue
	// sendPointer: the record is too large for the dead-letter topic, so only its location is sent there.
	sendPointer
	// requeueSlowly: the dead-letter topic permanently rejects the dead letter, so it is retried every ProbeMax.
	requeueSlowly
)

type verdict struct {
	action action
	park   bool         // the target is failing, not just this record
	stop   bool         // the producer has failed
	reason delay.Reason // the reason, if action is deadLetter
}

// judge decides what happens to a record, and to its lane, after a failed or uncertain Ack.
func judge(a Ack, s *delivery) verdict {
	switch {
	case a.Uncertain:
		// The record may have been written. A resend could duplicate it, and a dead letter could report a delivered
		// record as failed, so leave the decision to the source partition.
		return verdict{action: reportInDoubt, park: a.Err != nil && a.Err.Class != Aborted, stop: a.Err != nil && a.Err.Class == Fatal}
	case a.Err.Class == Fatal:
		// The producer has failed, not the target. The application replaces the producer or exits.
		return verdict{action: retryAction(s), stop: true}
	case a.Err.Class == Aborted:
		return verdict{action: retryAction(s)}
	case a.Err.Class == TooLarge, a.Err.Class == Rejected:
		// The target is healthy and will always reject this record, so other records must not wait for it.
		return judgePermanent(a.Err.Class, s)
	case a.Err.Class == UnknownTopic, a.Err.Class == NotAuthorized:
		// Retry, because the topic may still be created or authorised. The retries end if it still fails after
		// Options.GiveUpAfter.
		return verdict{action: retryAction(s), park: true}
	}
	// Transient, or a class added later: the record was not written, and can be retried.
	return verdict{action: retryAction(s), park: true}
}

// retryAction returns how to retry a record that was not written. A queued dead letter is queued again: if it
// were handed back, its source partition would send it to the target that already rejected it.
func retryAction(s *delivery) action {
	if s.queued {
		return requeue
	}
	return returnRecord
}

// judgePermanent decides what happens to a record after an error that every further attempt would get too.
func judgePermanent(c Class, s *delivery) verdict {
	switch {
	case s.refusal == nil && c == TooLarge:
		return verdict{action: deadLetter, reason: delay.ReasonRecordTooLarge}
	case s.refusal == nil:
		return verdict{action: deadLetter, reason: delay.ReasonTargetRefused}
	case c == TooLarge && !s.pointer:
		return verdict{action: sendPointer}
	}
	// The dead-letter topic is misconfigured: it is compacted, validates records or has a tiny size limit. Keep retrying until
	// an operator fixes that. Do not try without the payload, because only a size error justifies dropping it.
	return verdict{action: requeueSlowly}
}

// refusalOf reports whether an error class means that the target itself is missing, forbidden or
// invalid, and returns the dead-letter reason for its records.
func refusalOf(c Class) (delay.Reason, bool) {
	switch c {
	case UnknownTopic:
		return delay.ReasonUnknownTopic, true
	case NotAuthorized:
		return delay.ReasonNotAuthorized, true
	case Rejected:
		return delay.ReasonTargetRefused, true
	case Transient, TooLarge, Fatal, Aborted:
	}
	return "", false
}

func recordRefusal(reason delay.Reason, s *delivery, err *Error) *delay.Refusal {
	return &delay.Refusal{Reason: reason, Detail: fmt.Sprintf(
		"target-topic %q: %v (a record of %d bytes)", s.lane.target, err.Err, len(s.entry.Message))}
}

// pointerRefusal returns the reason for a dead letter that is sent without its payload: the original reason,
// plus the error that the record was too large for the DLQ.
func pointerRefusal(s *delivery, err *Error) *delay.Refusal {
	r := *s.refusal
	r.Detail = fmt.Sprintf("%s; the dead-letter topic answered: %v", r.Detail, err.Err)
	return &r
}
