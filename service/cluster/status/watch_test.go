package status

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
)

// slowLog is a stream whose batches the test sends.
type slowLog chan kafkaio.Batch

func (l slowLog) Recall(string, int32, offset.TopicID, []kafkaio.Range) kafkaio.Stream { return l }

func (l slowLog) Batches() <-chan kafkaio.Batch { return l }

func (slowLog) Close() {}

func TestLoadingReportsFailsOnlyIfFetchesStop(t *testing.T) {
	for pause, loads := range map[time.Duration]bool{readTimeout / 2: true, 2 * readTimeout: false} {
		synctest.Test(t, func(t *testing.T) {
			log := make(slowLog, 5)
			go func() {
				defer close(log)
				for range cap(log) {
					pass(pause)
					log <- kafkaio.Batch{}
				}
			}()
			r := backwardReader{fetcher: log, bounds: kafkaadmin.Bounds{End: firstChunk}, chunk: firstChunk, each: func(*kafkaio.Batch) {}}
			err := r.read(t.Context(), recentFor, recentBytes)
			pass(time.Hour)
			require.Equal(t, loads, err == nil, err)
		})
	}
}
