package retry

import (
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// scriptedLog is a fake Log that returns the batches that a test sends on the channel.
type scriptedLog chan kafkaio.Batch

func (l scriptedLog) Resume(string, int32, offset.TopicID, int64, offset.Position) kafkaio.Stream {
	return &fakeStream{out: l, cancel: func() {}}
}

func TestUnreadablePartitionSetsStalledGaugeAndWarnsOnce(t *testing.T) {
	for reason, batch := range map[string]kafkaio.Batch{
		StallHangingTransaction: {Hanging: &kafkaio.Transaction{ProducerID: 7, Open: time.Minute}},
		StallBatchTooLarge:      {Err: kafkaio.ErrBatchTooLarge},
		StallFetch:              {Err: errDown},
	} {
		bubble(t, func(t *testing.T, k *cluster) {
			k.append("orders", 0, "a")
			s, batches := k.start(options(), nil), make(scriptedLog)
			defer s.stop()
			core, warnings := observer.New(zap.WarnLevel)
			s.c.parts.Log, s.c.log = batches, zap.New(core)
			requireStalled := func(n int) {
				t.Helper()
				after(time.Second)
				var m dto.Metric
				require.NoError(t, s.c.metrics.stalled.WithLabelValues("orders", reason).Write(&m))
				require.Equal(t, n, int(m.GetGauge().GetValue()), reason)
				require.Len(t, s.c.Stalled(), n, reason)
			}
			s.join(0)
			batches <- batch
			batches <- batch
			requireStalled(1)
			require.Equal(t, 1, warnings.FilterField(zap.String("reason", reason)).Len())
			batches <- kafkaio.Batch{}
			requireStalled(0)
			batches <- batch
			requireStalled(1)
			s.join()
			requireStalled(0)
		})
	}
}
