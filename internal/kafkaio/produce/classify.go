package produce

import (
	"errors"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio"
)

type action uint8

const (
	// actionAck acknowledges the batch: all in-sync replicas have it.
	actionAck action = iota
	// actionResend retries the batch with the same sequence number.
	actionResend
	// actionResequence retries under a new producer id or epoch, because the broker has lost this producer's sequence numbers.
	actionResequence
	// actionSplit splits the batch to find the record that the broker rejected.
	actionSplit
	// actionFail fails the batch without a retry, because only an operator can fix the cause, such as a missing ACL.
	actionFail
)

type outcome struct {
	action action
	// class is the kind of error that is reported for the batch's records if the batch fails.
	class kafkaio.Class
	// ambiguous means that the broker may have written the batch despite the error. The batch must be retried, never failed.
	ambiguous bool
	// stale means that the error suggests outdated metadata, which must be refreshed.
	stale bool
}

// classify decides what to do with a batch after a produce error, and which kafkaio.Class to report if the batch fails. No
// other code interprets produce errors.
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
		// An earlier attempt succeeded and its response was lost.
		sarama.ErrDuplicateSequenceNumber:
		return outcome{action: actionAck}
	case sarama.ErrMessageSizeTooLarge, sarama.ErrMessageSetSizeTooLarge:
		// The batch exceeds the topic's or the segment's size limit. Brokers check this before the append.
		return outcome{action: actionSplit, class: kafkaio.TooLarge}
	case sarama.ErrInvalidRecord, sarama.ErrInvalidTimestamp:
		// A record has no key on a compacted topic, or a timestamp out of range. Brokers check this before
		// the append.
		return outcome{action: actionSplit, class: kafkaio.Rejected}
	case sarama.ErrInvalidMessage:
		// The network may have caused the bad checksum, so resend the batch. After corruptTries such errors, the batch is
		// split instead.
		return outcome{action: actionResend, class: kafkaio.Rejected}
	case sarama.ErrOutOfOrderSequenceNumber, sarama.ErrUnknownProducerID, sarama.ErrInvalidProducerEpoch,
		sarama.ErrProducerFenced, sarama.ErrInvalidTxnState, sarama.ErrInvalidProducerIDMapping:
		// The batch was not written: the broker has lost its state for this producer (expiry, truncation, unclean election), or expects
		// another sequence or epoch. Resend under a new producer id or epoch; a transaction aborts instead.
		return outcome{action: actionResequence, class: kafkaio.Transient}
	default:
		return classifyTargetError(code)
	}
}

// classifyResponse is like classify, but can also prove from the response that the batch was not written.
// Kafka returns a base offset whenever it has appended the batch, so a not-leader or unknown-topic error without an offset is such
// proof. A storage error without an offset is not.
func classifyResponse(err error, block *sarama.ProduceResponseBlock) outcome {
	v := classify(err)
	refusable := errors.Is(err, sarama.ErrNotLeaderForPartition) || errors.Is(err, sarama.ErrUnknownTopicOrPartition)
	if block != nil && block.Offset == NoOffset && refusable {
		v.ambiguous = false
	}
	return v
}

// NoOffset is the base offset in a produce response when nothing was appended.
const NoOffset = -1

// classifyTargetError classifies the error codes that concern a topic, a broker or authorization.
func classifyTargetError(code sarama.KError) outcome {
	switch code {
	case sarama.ErrUnknownTopicOrPartition:
		// The batch may have been written: a broker also returns this code if the partition is reassigned just after the append.
		return outcome{action: actionResend, class: kafkaio.UnknownTopic, ambiguous: true, stale: true}
	case sarama.ErrInvalidTopic:
		// The topic name is illegal or names an internal topic.
		return outcome{action: actionFail, class: kafkaio.UnknownTopic}
	case sarama.ErrTopicAuthorizationFailed, sarama.ErrClusterAuthorizationFailed,
		sarama.ErrTransactionalIDAuthorizationFailed, sarama.ErrGroupAuthorizationFailed:
		// Brokers check authorization first, so nothing was appended.
		return outcome{action: actionFail, class: kafkaio.NotAuthorized}
	case sarama.ErrNotLeaderForPartition, sarama.ErrFencedLeaderEpoch, sarama.ErrUnknownLeaderEpoch,
		sarama.ErrKafkaStorageError, sarama.ErrReplicaNotAvailable:
		// The broker may have lost leadership or its disk after the append, and the new leader may have the batch.
		return outcome{action: actionResend, class: kafkaio.Transient, ambiguous: true, stale: true}
	case sarama.ErrLeaderNotAvailable, sarama.ErrBrokerNotAvailable, sarama.ErrListenerNotFound:
		// The partition has no leader, so nothing was appended.
		return outcome{action: actionResend, class: kafkaio.Transient, stale: true}
	case sarama.ErrNotEnoughReplicas:
		// The batch was rejected before the append; afterwards the code would be
		// NOT_ENOUGH_REPLICAS_AFTER_APPEND.
		return outcome{action: actionResend, class: kafkaio.Transient}
	case sarama.ErrPolicyViolation:
		// Azure Event Hubs uses this error code for throttling, so it does not mean that the record is bad.
		return outcome{action: actionResend, class: kafkaio.Transient}
	case sarama.ErrThrottlingQuotaExceeded, sarama.ErrOffsetsLoadInProgress,
		sarama.ErrConsumerCoordinatorNotAvailable, sarama.ErrNotCoordinatorForConsumer,
		sarama.ErrConcurrentTransactions:
		// InitProducerId gets these codes from a busy or moving coordinator.
		return outcome{action: actionResend, class: kafkaio.Transient}
	case sarama.ErrSASLAuthenticationFailed, sarama.ErrUnsupportedSASLMechanism, sarama.ErrIllegalSASLState,
		sarama.ErrUnsupportedVersion, sarama.ErrUnsupportedForMessageFormat, sarama.ErrInvalidRequiredAcks,
		sarama.ErrUnsupportedCompressionType, sarama.ErrInvalidRequest:
		// The producer's settings do not suit the cluster. The records are not at fault, so use the class Transient, which
		// keeps them from being dead-lettered.
		return outcome{action: actionFail, class: kafkaio.Transient}
	default:
		// After REQUEST_TIMED_OUT, NOT_ENOUGH_REPLICAS_AFTER_APPEND or an unknown code, the batch may have been written.
		return outcome{action: actionResend, class: kafkaio.Transient, ambiguous: true, stale: true}
	}
}

// classifyClient classifies the errors that have no Kafka error code, such as network errors.
func classifyClient(err error) outcome {
	var unencodable sarama.PacketEncodingError
	switch {
	case errors.As(err, &unencodable):
		// The request exceeds sarama.MaxRequestSize.
		return outcome{action: actionSplit, class: kafkaio.TooLarge}
	case errors.Is(err, sarama.ErrNotConnected), errors.Is(err, errNotSent):
		// No byte of the request was sent.
		return outcome{action: actionResend, class: kafkaio.Transient, stale: true}
	default:
		// EOF, timeout, a response that cannot be read: the request may have arrived.
		return outcome{action: actionResend, class: kafkaio.Transient, ambiguous: true, stale: true}
	}
}

// isRetriable reports whether a request to a coordinator may be retried after err. Transport errors and
// unknown codes are retriable.
func isRetriable(err error) bool {
	var code sarama.KError
	if !errors.As(err, &code) {
		return err != nil
	}
	switch code {
	case sarama.ErrNoError,
		// The producer is fenced or the transaction has ended.
		sarama.ErrInvalidProducerEpoch, sarama.ErrProducerFenced, sarama.ErrInvalidProducerIDMapping,
		sarama.ErrUnknownProducerID, sarama.ErrInvalidTxnState,
		// The consumer whose offsets are being committed is no longer in the group's current generation.
		sarama.ErrIllegalGeneration, sarama.ErrUnknownMemberId, sarama.ErrFencedInstancedId, sarama.ErrRebalanceInProgress,
		sarama.ErrTopicAuthorizationFailed, sarama.ErrGroupAuthorizationFailed,
		sarama.ErrClusterAuthorizationFailed, sarama.ErrTransactionalIDAuthorizationFailed,
		sarama.ErrInvalidTransactionTimeout, sarama.ErrInvalidRequest, sarama.ErrUnsupportedVersion,
		sarama.ErrInvalidGroupId, sarama.ErrOffsetMetadataTooLarge, sarama.ErrInvalidCommitOffsetSize:
		return false
	}
	return true
}

// mayHaveSucceeded reports whether a coordinator may have applied a request although it failed with err.
// That is possible even with COORDINATOR_NOT_AVAILABLE and NOT_COORDINATOR: the old coordinator may have written the request
// to its log, and the new coordinator then completes it.
func mayHaveSucceeded(err error) bool {
	return isRetriable(err) && !errors.Is(err, sarama.ErrConcurrentTransactions) &&
		!errors.Is(err, sarama.ErrOffsetsLoadInProgress) && !errors.Is(err, sarama.ErrThrottlingQuotaExceeded)
}

func isFenced(err error) bool {
	return errors.Is(err, sarama.ErrInvalidProducerEpoch) || errors.Is(err, sarama.ErrProducerFenced) ||
		errors.Is(err, sarama.ErrInvalidProducerIDMapping) || errors.Is(err, sarama.ErrUnknownProducerID)
}

// errNotSent marks errors that occurred before any byte was written.
var errNotSent = errors.New("not sent")
