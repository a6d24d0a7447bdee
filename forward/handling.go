package forward

import (
	"errors"
	"fmt"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

var (
	errReplaced        = errors.New("the producer was replaced")
	errProbeUnanswered = &kafkaio.Error{Class: kafkaio.Transient, Err: errors.New("no answer to a trial record")}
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

// handling is what happens to a record, its lane and the producer after a failed or uncertain Ack.
type handling struct {
	action         action
	targetFailed   bool         // the lane is parked
	producerFailed bool         // all sending stops
	reason         delay.Reason // the reason, if action is deadLetter
}

// concernsOnlyRecord reports whether the error is known to lie neither with the target nor with the producer.
func (h handling) concernsOnlyRecord() bool {
	return !h.targetFailed && !h.producerFailed && h.action != reportInDoubt
}

// handlingOf decides what happens to a record, and to its lane, after a failed or uncertain Ack.
func handlingOf(a kafkaio.Ack, s *delivery) handling {
	switch {
	case a.Uncertain:
		// The record may have been written. A resend could duplicate it, and a dead letter could report a delivered
		// record as failed, so leave the decision to the source partition.
		h := handling{action: reportInDoubt}
		if a.Err != nil {
			h.targetFailed = a.Err.Class != kafkaio.Aborted
			h.producerFailed = a.Err.Class == kafkaio.Fatal
		}
		return h
	case a.Err.Class == kafkaio.Fatal:
		// The producer has failed, not the target. The application replaces the producer or exits.
		return handling{action: retryAction(s), producerFailed: true}
	case a.Err.Class == kafkaio.Aborted:
		return handling{action: retryAction(s)}
	case a.Err.Class == kafkaio.TooLarge, a.Err.Class == kafkaio.Rejected:
		// The target is healthy and will always reject this record, so other records must not wait for it.
		return permanentHandling(a.Err.Class, s)
	case a.Err.Class == kafkaio.UnknownTopic, a.Err.Class == kafkaio.NotAuthorized:
		// Retry, because the topic may still be created or authorised. The retries end if it still fails after
		// Options.GiveUpAfter.
		return handling{action: retryAction(s), targetFailed: true}
	}
	// Transient, or a class added later: the record was not written, and can be retried.
	return handling{action: retryAction(s), targetFailed: true}
}

// retryAction returns how to retry a record that was not written. A queued dead letter is queued again: if it
// were handed back, its source partition would send it to the target that already rejected it.
func retryAction(s *delivery) action {
	if s.queued {
		return requeue
	}
	return returnRecord
}

// permanentHandling decides what happens to a record after an error that every further attempt would get too.
func permanentHandling(c kafkaio.Class, s *delivery) handling {
	switch {
	case s.refusal == nil && c == kafkaio.TooLarge:
		return handling{action: deadLetter, reason: delay.ReasonRecordTooLarge}
	case s.refusal == nil:
		return handling{action: deadLetter, reason: delay.ReasonTargetRefused}
	case c == kafkaio.TooLarge && !s.pointer:
		return handling{action: sendPointer}
	}
	// The dead-letter topic is misconfigured: it is compacted, validates records or has a tiny size limit. Keep retrying until
	// an operator fixes that. Do not try without the payload, because only a size error justifies dropping it.
	return handling{action: requeueSlowly}
}

// refusalOf reports whether an error class means that the target itself is missing, forbidden or
// invalid, and returns the dead-letter reason for its records.
func refusalOf(c kafkaio.Class) (delay.Reason, bool) {
	switch c {
	case kafkaio.UnknownTopic:
		return delay.ReasonUnknownTopic, true
	case kafkaio.NotAuthorized:
		return delay.ReasonNotAuthorized, true
	case kafkaio.Rejected:
		return delay.ReasonTargetRefused, true
	case kafkaio.Transient, kafkaio.TooLarge, kafkaio.Fatal, kafkaio.Aborted:
	}
	return "", false
}

func recordRefusal(reason delay.Reason, s *delivery, err *kafkaio.Error) *delay.Refusal {
	return &delay.Refusal{Reason: reason, Detail: fmt.Sprintf(
		"target-topic %q: %v (a record of %d bytes)", s.lane.target, err.Err, len(s.entry.Message))}
}

// pointerRefusal returns the reason for a dead letter that is sent without its payload: the original reason,
// plus the error that the record was too large for the DLQ.
func pointerRefusal(s *delivery, err *kafkaio.Error) *delay.Refusal {
	r := *s.refusal
	r.Detail = fmt.Sprintf("%s; the dead-letter topic answered: %v", r.Detail, err.Err)
	return &r
}
