package deadletter

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestLargeRecordSharesATransactionOnlyWithItsRepeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := withValue(failureOf("k", 2), make([]byte, 9900))
		w := replayEnvOf(failureOf("k", 0), failureOf("k", 1), large, large, failureOf("k", 3), failureOf("k", 4))
		p, _ := w.process(0)
		p.opts.Batch = 10
		lookups := 0
		p.cluster.SizeLimit = func(context.Context, string) (int, error) {
			if lookups++; lookups == 1 {
				return 0, errors.New("no broker answers")
			}
			return 10_000, nil
		}

		done, err := p.Replay(t.Context(), Request{}, nil)

		require.NoError(t, err)
		require.Equal(t, []int64{6, 1}, []int64{done.Sent, done.Merged})
		require.Equal(t, 3, w.brokers.transactions)
		require.Equal(t, 2, lookups)
	})
}

func TestPlanWarnsIfALargeRecordDividesAKey(t *testing.T) {
	w := replayEnvOf(failureOf("k", 5), withValue(failureOf("j", 2), make([]byte, 9900)), failureOf("k", 1))
	d, _ := w.scans(0)
	d.(*scanOperations).cluster.SizeLimit = func(context.Context, string) (int, error) { return 10_000, nil }

	plan, err := d.Plan(t.Context(), Request{})

	require.NoError(t, err)
	require.Equal(t, []string{warnOrder + ": 1, such as a-dlq/0/0"}, plan.Warnings)
}
