package status

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
	"delay-scheduler/kafka"
	"delay-scheduler/scheduler"
)

// slowLog is a stream whose batches the test sends.
type slowLog chan scheduler.Batch

func (l slowLog) Recall(string, int32, offset.TopicID, []scheduler.Range) scheduler.Stream { return l }

func (l slowLog) Batches() <-chan scheduler.Batch { return l }

func (slowLog) Close() {}

func TestLoadingReportsFailsOnlyIfFetchesStop(t *testing.T) {
	for pause, loads := range map[time.Duration]bool{readTimeout / 2: true, 2 * readTimeout: false} {
		synctest.Test(t, func(t *testing.T) {
			log := make(slowLog, 5)
			go func() {
				defer close(log)
				for range cap(log) {
					pass(pause)
					log <- scheduler.Batch{}
				}
			}()
			r := backwardReader{fetcher: log, bounds: kafka.Bounds{End: firstChunk}, chunk: firstChunk, each: func(*scheduler.Batch) {}}
			err := r.read(t.Context(), recentFor, recentBytes)
			pass(time.Hour)
			require.Equal(t, loads, err == nil, err)
		})
	}
}
