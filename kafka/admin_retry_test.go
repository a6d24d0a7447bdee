package kafka

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
)

func TestAdminRetriesSoonAfterLeaderElection(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		election, within time.Duration
		want             error
	}{{ms, 10 * ms, nil}, {20 * ms, 40 * ms, nil}, {4900 * ms, 5000 * ms, nil}, {time.Hour, 5000 * ms, sarama.ErrNotLeaderForPartition}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := retryTransient(t.Context(), func() error {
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
