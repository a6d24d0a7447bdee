package kafkaadmin

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/produce"
)

func TestF151MissingTransactionCoordinatorNamesTheSetting(t *testing.T) {
	// With slow answers, the time for retries ends during a request.
	for _, answerAfter := range []time.Duration{time.Millisecond, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			cluster, o := inMemoryCluster(t)
			cluster.ControlKey(int16(kmsg.FindCoordinator), func(req kmsg.Request) (kmsg.Response, error, bool) {
				cluster.KeepControl()
				cluster.SleepControl(func() { wait.Sleep(t.Context(), answerAfter) })
				resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
				resp.ErrorCode = kerr.CoordinatorNotAvailable.Code
				return resp, nil, true
			})
			transactor, err := produce.NewTransactor(produce.TransactorOptions{Options: produce.Options{Options: o}, ID: "replay"}, zap.NewNop(), nil)
			require.NoError(t, err)

			err = transactor.Own(t.Context())

			require.NoError(t, transactor.Close(t.Context()))
			require.ErrorContains(t, err, "transaction.state.log.replication.factor", answerAfter)
		})
	}
}
