package produce

import (
	"context"
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio"
)

func TestProduceErrorDecidesIfBatchIsResentSplitOrFailed(t *testing.T) {
	written := outcome{action: actionAck}
	unsure := outcome{action: actionResend, class: kafkaio.Transient, ambiguous: true, stale: true}
	election := outcome{action: actionResend, class: kafkaio.Transient, stale: true}
	busy := outcome{action: actionResend, class: kafkaio.Transient}
	misfit := outcome{action: actionFail, class: kafkaio.Transient}
	forbidden := outcome{action: actionFail, class: kafkaio.NotAuthorized}
	renumber := outcome{action: actionResequence, class: kafkaio.Transient}
	large := outcome{action: actionSplit, class: kafkaio.TooLarge}
	bad := outcome{action: actionSplit, class: kafkaio.Rejected}
	for _, c := range []struct {
		err  error
		want outcome
	}{
		{nil, written},
		{sarama.ErrNoError, written},
		{sarama.ErrDuplicateSequenceNumber, written},
		{sarama.ErrMessageSizeTooLarge, large},
		{sarama.ErrMessageSetSizeTooLarge, large},
		{sarama.PacketEncodingError{Info: "invalid request size"}, large},
		{fmt.Errorf("%w: %w", errNotSent, sarama.PacketEncodingError{}), large},
		{sarama.ErrInvalidRecord, bad},
		{fmt.Errorf("%w: no key", sarama.ErrInvalidRecord), bad},
		{sarama.ErrInvalidTimestamp, bad},
		{sarama.ErrPolicyViolation, busy},
		{sarama.ErrInvalidMessage, outcome{action: actionResend, class: kafkaio.Rejected}},
		{sarama.ErrOutOfOrderSequenceNumber, renumber},
		{sarama.ErrUnknownProducerID, renumber},
		{sarama.ErrInvalidProducerEpoch, renumber},
		{sarama.ErrProducerFenced, renumber},
		{sarama.ErrInvalidTxnState, renumber},
		{sarama.ErrInvalidProducerIDMapping, renumber},
		{sarama.ErrUnknownTopicOrPartition, outcome{action: actionResend, class: kafkaio.UnknownTopic, ambiguous: true, stale: true}},
		{sarama.ErrInvalidTopic, outcome{action: actionFail, class: kafkaio.UnknownTopic}},
		{sarama.ErrTopicAuthorizationFailed, forbidden},
		{sarama.ErrClusterAuthorizationFailed, forbidden},
		{sarama.ErrNotLeaderForPartition, unsure},
		{sarama.ErrKafkaStorageError, unsure},
		{sarama.ErrFencedLeaderEpoch, unsure},
		{sarama.ErrLeaderNotAvailable, election},
		{sarama.ErrBrokerNotAvailable, election},
		{sarama.ErrNotEnoughReplicas, busy},
		{sarama.ErrOffsetsLoadInProgress, busy},
		{sarama.ErrConsumerCoordinatorNotAvailable, busy},
		{sarama.ErrNotEnoughReplicasAfterAppend, unsure},
		{sarama.ErrRequestTimedOut, unsure},
		{sarama.ErrNetworkException, unsure},
		{sarama.ErrUnknown, unsure},
		{sarama.KError(9999), unsure},
		{sarama.ErrUnsupportedCompressionType, misfit},
		{sarama.ErrSASLAuthenticationFailed, misfit},
		{sarama.ErrUnsupportedVersion, misfit},
		{io.EOF, unsure},
		{os.ErrDeadlineExceeded, unsure},
		{sarama.ErrIncompleteResponse, unsure},
		{sarama.PacketDecodingError{Info: "x"}, unsure},
		{context.Canceled, unsure},
		{sarama.ErrNotConnected, election},
		{fmt.Errorf("%w: %w", errNotSent, io.EOF), election},
	} {
		require.Equal(t, c.want, classify(c.err), "%v", c.err)
	}
}

// A batch that may be written must never fail, so no error may be both final and ambiguous.
func TestBatchThatBrokerMayHaveStoredIsNeverFailedOrSplit(t *testing.T) {
	for code := sarama.KError(-1); code < 200; code++ {
		v := classify(code)
		if v.action == actionFail || v.action == actionSplit {
			require.False(t, v.ambiguous, "%v", code)
			require.NotZero(t, v.class, "%v", code)
		}
	}
}

func TestNotLeaderErrorWithoutOffsetMeansBatchWasNotWritten(t *testing.T) {
	block := func(offset int64) *sarama.ProduceResponseBlock { return &sarama.ProduceResponseBlock{Offset: offset} }
	for _, c := range []struct {
		err       error
		block     *sarama.ProduceResponseBlock
		ambiguous bool
	}{
		{sarama.ErrNotLeaderForPartition, block(-1), false},
		{sarama.ErrNotLeaderForPartition, block(17), true},
		{sarama.ErrNotLeaderForPartition, block(0), true},
		{fmt.Errorf("%w: moved", sarama.ErrUnknownTopicOrPartition), block(-1), false},
		{sarama.ErrKafkaStorageError, block(-1), true},
		{sarama.ErrRequestTimedOut, block(-1), true},
		{io.EOF, nil, true},
	} {
		require.Equal(t, c.ambiguous, classifyResponse(c.err, c.block).ambiguous, "%v", c.err)
	}
}
