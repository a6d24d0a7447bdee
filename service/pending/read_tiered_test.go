package pending

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/tiered"
	"delay-scheduler/internal/kafkaio"
)

// timedStream delivers each batch at its time.
type timedStream chan kafkaio.Batch

func (s timedStream) Batches() <-chan kafkaio.Batch { return s }
func (timedStream) Close()                          {}

func TestSearchWaitsForTieredStorage(t *testing.T) {
	const quota = "remote.log.manager.fetch.max.bytes.per.second"
	type bySecond map[int]kafkaio.Batch
	withheld := kafkaio.Batch{Err: tiered.ErrWithheld}
	for name, c := range map[string]struct {
		batches       bySecond
		timeout, took time.Duration
		err           string
	}{
		"each batch renews the wait": {bySecond{1: withheld, 50: {Next: 1}, 51: withheld, 100: {Next: 2}}, time.Hour, 100 * time.Second, ""},
		"never served":               {bySecond{1: withheld, 30: withheld}, time.Hour, time.Second + tiered.RetryFor, quota},
		"the caller's timeout":       {bySecond{1: withheld}, 5 * time.Second, 5 * time.Second, quota},
		"another failure":            {bySecond{1: withheld, 2: {Err: io.EOF}}, time.Hour, 2 * time.Second, "EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stream := make(timedStream, len(c.batches))
				for second, b := range c.batches {
					time.AfterFunc(time.Duration(second)*time.Second, func() { stream <- b })
				}
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				began := time.Now()
				_, err := new(Partition).drain(ctx, stream, 0, 2, func([]delay.Record, int64) bool { return true })
				require.Equal(t, c.took, time.Since(began))
				if c.err == "" {
					require.NoError(t, err)
				} else {
					require.ErrorContains(t, err, c.err)
				}
			})
		})
	}
}
