package connection

import (
	"context"
	"fmt"
	"io"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
)

func TestRetryFollowsSoonAfterLeaderElection(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		election, within time.Duration
		want             error
	}{{ms, 10 * ms, nil}, {20 * ms, 40 * ms, nil}, {4900 * ms, 5000 * ms, nil}, {time.Hour, 5000 * ms, sarama.ErrNotLeaderForPartition}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := Retry(t.Context(), func() error {
				if time.Since(began) < c.election {
					return sarama.ErrNotLeaderForPartition
				}
				return nil
			})
			require.Equal(t, c.want, err, "an election of %v", c.election)
			require.LessOrEqual(t, time.Since(began), c.within)
		})
	}
}

func TestRetryReturnsTheCauseInsteadOfItsOwnDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		tries := 0
		err := Retry(ctx, func() error {
			if tries++; tries == 1 {
				return ErrNoLeader
			}
			<-ctx.Done()
			return ctx.Err()
		})
		require.Equal(t, ErrNoLeader, err)
	})
}

func TestOnlyErrorsThatEndByThemselvesAreTemporary(t *testing.T) {
	for _, err := range []error{sarama.ErrUnknownTopicOrPartition, sarama.ErrOffsetsLoadInProgress, Simplify(io.EOF), NotYet(ErrUnknownTopic)} {
		require.True(t, Temporary(fmt.Errorf("read: %w", err)), err)
	}
	noBroker := Unreachable(noAnswer([]error{syscall.ECONNREFUSED}))
	for _, err := range []error{ErrUnknownTopic, sarama.ErrTopicAuthorizationFailed, loginFailure("", io.EOF), context.Canceled, noBroker} {
		require.False(t, Temporary(fmt.Errorf("read: %w", err)), err)
	}
}
