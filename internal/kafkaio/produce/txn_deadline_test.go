package produce

import (
	"io"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

// The error code must survive a timeout, because it decides which advice the operator gets.
func TestTimedOutTransactionRequestReturnsLastBrokerError(t *testing.T) {
	for _, code := range []sarama.KError{sarama.ErrConcurrentTransactions, sarama.ErrConsumerCoordinatorNotAvailable} {
		x := steppedTransactor(t, testkafka.Fake(t), "id", nil)
		require.NoError(t, x.renewIdentity(t.Context()))
		x.opts.Patience = 300 * time.Millisecond
		attempts := 0
		ambiguous, err := x.send(t.Context(), x.coordinator, func(*sarama.Broker) (any, sarama.KError, error) {
			if attempts++; attempts == 1 {
				return nil, code, nil
			}
			<-time.After(2 * x.opts.Patience)
			return nil, 0, io.EOF
		})
		require.ErrorIs(t, err, code)
		require.True(t, ambiguous || attempts == 1, "the unanswered attempt may have succeeded")
	}
}
