package produce

import (
	"errors"

	"github.com/IBM/sarama"

	"delay-scheduler/forward"
)

// action is what becomes of a batch after an answer.
type action uint8

const (
	// actionAck: all in-sync replicas have it.
	actionAck action = iota
	// actionResend: the same batch is sent again with the same sequence.
	actionResend
	// actionResequence: the broker does not know our sequence; the batch is sent again
	// under a new identity.
	actionResequence
	// actionSplit: the batch holds something that is refused for good; it is divided
	// until the record that is to blame stands alone.
	actionSplit
	// actionFail: whatever we send there is refused until somebody acts.
	actionFail
)

// outcome is what an answer to a produce or metadata request means.
type outcome struct {
	action action
	// class is what the lane is told when the batch has to be given back.
	class forward.Class
	// ambiguous says that the batch may nevertheless be in a log, or get there. It must
	// then be sent until the answer is definite, and never be given back.
	ambiguous bool
	// stale says that what we know about the leaders is out of date.
	stale bool
}

// classify decides what an error means. It is the only place that does; what follows
// from a class is decided in package forward.
func classify(err error) outcome {
	var code sarama.KError
	if err == nil {
		return outcome{action: actionAck}
	}
	if !errors.As(err, &code) {
		return classifyClient(err)
	}
	switch code {
	case sarama.ErrNoError,
		// The broker has this batch from an earlier attempt whose answer we did not get.
		sarama.ErrDuplicateSequenceNumber:
		return outcome{action: actionAck}
	case sarama.ErrMessageSizeTooLarge, sarama.ErrMessageSetSizeTooLarge:
		// Larger than the topic or a segment takes. Checked before the append.
		return outcome{action: actionSplit, class: forward.TooLarge}
	case sarama.ErrInvalidRecord, sarama.ErrInvalidTimestamp:
		// A compacted topic wants a key, a topic bounds timestamps: the record's fault.
		// Checked before the append.
		return outcome{action: actionSplit, class: forward.Rejected}
	case sarama.ErrInvalidMessage:
		// A checksum that does not hold. The wire may be to blame, so the batch is sent
		// again before the records are (see eventLoop.corrupt).
		return outcome{action: actionResend, class: forward.Rejected}
	case sarama.ErrOutOfOrderSequenceNumber, sarama.ErrUnknownProducerID, sarama.ErrInvalidProducerEpoch,
		sarama.ErrProducerFenced, sarama.ErrInvalidTxnState, sarama.ErrInvalidProducerIDMapping:
		// The broker lost or never had what it knew of us (expired, truncated, unclean
		// election), or we gave a sequence back wrongly, or it takes the identity for
		// somebody else's. Not appended now. Another identity puts that right, but for a
		// transactional producer (see eventLoop.applyDeferred).
		return outcome{action: actionResequence, class: forward.Transient}
	default:
		return classifyTargetError(code)
	}
}

// classifyResponse decides what a broker's answer for a partition means. Beside the code it
// looks at the offset of the append, which Kafka also gives when the append succeeded and
// something went wrong after it. So a broker that does not lead and gives none has
// refused the batch before it wrote anything. (A failing disk proves nothing.)
func classifyResponse(err error, block *sarama.ProduceResponseBlock) outcome {
	v := classify(err)
	refusable := errors.Is(err, sarama.ErrNotLeaderForPartition) || errors.Is(err, sarama.ErrUnknownTopicOrPartition)
	if block != nil && block.Offset == NoOffset && refusable {
		v.ambiguous = false
	}
	return v
}

// NoOffset is what an answer says when nothing was appended.
const NoOffset = -1

// classifyTargetError covers what concerns the topic, the broker or our rights.
func classifyTargetError(code sarama.KError) outcome {
	switch code {
	case sarama.ErrUnknownTopicOrPartition:
		// Not (yet, or any more) there. A broker also says so of a partition that was
		// taken from it while the batch waited for replicas, so the batch may be in the
		// log. Only the metadata tells the two apart.
		return outcome{action: actionResend, class: forward.UnknownTopic, ambiguous: true, stale: true}
	case sarama.ErrInvalidTopic:
		// No topic can have this name, or it is the brokers' own.
		return outcome{action: actionFail, class: forward.UnknownTopic}
	case sarama.ErrTopicAuthorizationFailed, sarama.ErrClusterAuthorizationFailed,
		sarama.ErrTransactionalIDAuthorizationFailed, sarama.ErrGroupAuthorizationFailed:
		// Checked before anything else is done.
		return outcome{action: actionFail, class: forward.NotAuthorized}
	case sarama.ErrNotLeaderForPartition, sarama.ErrFencedLeaderEpoch, sarama.ErrUnknownLeaderEpoch,
		sarama.ErrKafkaStorageError, sarama.ErrReplicaNotAvailable:
		// Said at once by a broker that does not lead, but also by one that appended the
		// batch and lost the partition or its disk while it waited for the replicas. The
		// new leader may have the batch.
		return outcome{action: actionResend, class: forward.Transient, ambiguous: true, stale: true}
	case sarama.ErrLeaderNotAvailable, sarama.ErrBrokerNotAvailable, sarama.ErrListenerNotFound:
		// An election is going on: there is nobody who could have written.
		return outcome{action: actionResend, class: forward.Transient, stale: true}
	case sarama.ErrNotEnoughReplicas:
		// Refused before the append. (After it: NOT_ENOUGH_REPLICAS_AFTER_APPEND.)
		return outcome{action: actionResend, class: forward.Transient}
	case sarama.ErrPolicyViolation:
		// Azure Event Hubs throttles with this code, so it says nothing about the record.
		return outcome{action: actionResend, class: forward.Transient}
	case sarama.ErrThrottlingQuotaExceeded, sarama.ErrOffsetsLoadInProgress,
		sarama.ErrConsumerCoordinatorNotAvailable, sarama.ErrNotCoordinatorForConsumer,
		sarama.ErrConcurrentTransactions:
		// A coordinator that is busy or moving: answers to InitProducerID, nothing written.
		return outcome{action: actionResend, class: forward.Transient}
	case sarama.ErrSASLAuthenticationFailed, sarama.ErrUnsupportedSASLMechanism, sarama.ErrIllegalSASLState,
		sarama.ErrUnsupportedVersion, sarama.ErrUnsupportedForMessageFormat, sarama.ErrInvalidRequiredAcks,
		sarama.ErrUnsupportedCompressionType, sarama.ErrInvalidRequest:
		// Our configuration and the cluster do not fit. No record is to blame, so nothing
		// may be dead-lettered for it; it passes when an operator changes either.
		return outcome{action: actionFail, class: forward.Transient}
	default:
		// REQUEST_TIMED_OUT, NOT_ENOUGH_REPLICAS_AFTER_APPEND, NETWORK_EXCEPTION,
		// UNKNOWN_SERVER_ERROR and whatever is invented later: the batch may be in the log.
		return outcome{action: actionResend, class: forward.Transient, ambiguous: true, stale: true}
	}
}

// classifyClient covers what our side of the connection says.
func classifyClient(err error) outcome {
	var unencodable sarama.PacketEncodingError
	switch {
	case errors.As(err, &unencodable):
		// The request cannot be put into bytes: it exceeds sarama.MaxRequestSize.
		return outcome{action: actionSplit, class: forward.TooLarge}
	case errors.Is(err, sarama.ErrNotConnected), errors.Is(err, errNotSent):
		// Nothing went out.
		return outcome{action: actionResend, class: forward.Transient, stale: true}
	default:
		// EOF, timeout, an answer that cannot be read: the request may have arrived.
		return outcome{action: actionResend, class: forward.Transient, ambiguous: true, stale: true}
	}
}

// isRetriable says that a coordinator may answer the same question otherwise in a moment: it is
// being chosen, reads its log, is busy with the transaction before, or has not answered at
// all. What is invented later counts as such.
func isRetriable(err error) bool {
	var code sarama.KError
	if !errors.As(err, &code) {
		return err != nil
	}
	switch code {
	case sarama.ErrNoError,
		// The producer or its transaction is over.
		sarama.ErrInvalidProducerEpoch, sarama.ErrProducerFenced, sarama.ErrInvalidProducerIDMapping,
		sarama.ErrUnknownProducerID, sarama.ErrInvalidTxnState,
		// The membership is.
		sarama.ErrIllegalGeneration, sarama.ErrUnknownMemberId, sarama.ErrFencedInstancedId, sarama.ErrRebalanceInProgress,
		// We may not.
		sarama.ErrTopicAuthorizationFailed, sarama.ErrGroupAuthorizationFailed,
		sarama.ErrClusterAuthorizationFailed, sarama.ErrTransactionalIDAuthorizationFailed,
		// What we ask for cannot be had.
		sarama.ErrInvalidTransactionTimeout, sarama.ErrInvalidRequest, sarama.ErrUnsupportedVersion,
		sarama.ErrInvalidGroupId, sarama.ErrOffsetMetadataTooLarge, sarama.ErrInvalidCommitOffsetSize:
		return false
	}
	return true
}

// mayHaveSucceeded says that a coordinator may have done what it answers this to. It gives
// COORDINATOR_NOT_AVAILABLE and NOT_COORDINATOR also when it has written a thing down and
// then lost its replicas or its place; the next coordinator finds it and carries it out.
func mayHaveSucceeded(err error) bool {
	return isRetriable(err) && !errors.Is(err, sarama.ErrConcurrentTransactions) &&
		!errors.Is(err, sarama.ErrOffsetsLoadInProgress) && !errors.Is(err, sarama.ErrThrottlingQuotaExceeded)
}

// isFenced says that a coordinator does not take an identity any more.
func isFenced(err error) bool {
	return errors.Is(err, sarama.ErrInvalidProducerEpoch) || errors.Is(err, sarama.ErrProducerFenced) ||
		errors.Is(err, sarama.ErrInvalidProducerIDMapping) || errors.Is(err, sarama.ErrUnknownProducerID)
}

// errNotSent wraps what kept a request from leaving us.
var errNotSent = errors.New("not sent")
