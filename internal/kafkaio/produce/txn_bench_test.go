package produce

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// BenchmarkTransactor commits single records with their offsets on a real broker, from one caller and from
// many that share transactions. Run it with -benchtime=1000x.
func BenchmarkTransactor(b *testing.B) {
	broker := testkafka.Need(b)
	for _, callers := range []int{1, 12, 100} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			in, out := testkafka.UniqueName(b)+"-in", testkafka.UniqueName(b)+"-out"
			broker.CreateTopic(in, callers, nil)
			broker.CreateTopic(out, 12, nil)
			x, err := NewTransactor(transactorOptions(broker, in), zap.NewNop(), nil)
			require.NoError(b, err)
			require.NoError(b, x.Transact(b.Context(), []delay.Outgoing{nth(out, 0)}, GroupOffsets{}))
			measured(b, func() {
				var work sync.WaitGroup
				for caller := range callers {
					work.Go(func() {
						for i := caller; i < b.N; i += callers {
							offsets := GroupOffsets{Group: in, Offsets: map[string]map[int32]connection.Committed{in: {int32(caller): {Offset: int64(i + 1)}}}}
							if err := x.Transact(b.Context(), []delay.Outgoing{nth(out, i)}, offsets); err != nil {
								b.Error(err)
							}
						}
					})
				}
				work.Wait()
			})
			require.NoError(b, closeTransactor(b, x, 10*time.Second))
		})
	}
}
