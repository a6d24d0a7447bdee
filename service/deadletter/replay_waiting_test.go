package deadletter

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSlowSearchOfRetryTopicsEndsAsNotChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &storeOperations{}
		d.opts.FindRetries = func(ctx context.Context, _ time.Time) (WaitingRetries, error) {
			<-ctx.Done()
			return WaitingRetries{}, ctx.Err()
		}

		require.Equal(t, Retries{NotChecked: "the search of the retry topics took more than 5s"}, d.Retries(t.Context(), &Replay{}))
	})
}
