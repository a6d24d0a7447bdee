package pendingservice

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/pending"
)

func (*fake) Export(_ context.Context, _ pending.ExportQuery, take func(*pending.Exported) error, _ pending.OnRead) (_ pending.Basis, err error) {
	for i := 0; i < 3 && err == nil; i++ {
		err = take(&pending.Exported{})
	}
	return pending.Basis{}, err
}

// stalledDownload starts an export whose client reads nothing. finish lets it read, and returns the export's error.
func stalledDownload(t *testing.T, s *Service) (finish func() error) {
	reads := make(chan struct{})
	answer := make(chan error, 1)
	go func() {
		answer <- s.Export(t.Context(), Caller{}, pending.ExportQuery{}, func(any) error {
			<-reads
			return nil
		})
	}()
	synctest.Wait()
	return func() error {
		close(reads)
		return <-answer
	}
}

func TestSearchEndsASlowDownload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, f, _ := newFake()
		close(f.finish)
		finish := stalledDownload(t, s)
		began := time.Now()

		_, err := s.List(t.Context(), Caller{Trusted: true}, pending.Query{})

		ended := finish()
		require.NoError(t, err)
		require.LessOrEqual(t, time.Since(began), 5*time.Second)
		require.ErrorIs(t, ended, ErrBusy)
	})
}

func TestCountOfRetriesSaysThatItQueuedAndLeavesADownloadAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := newFake()
		finish := stalledDownload(t, s)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		_, err := s.ReplayedRetries(ctx, time.Time{})

		require.NoError(t, finish())
		require.ErrorContains(t, err, "busy with another search")
	})
}

func TestChartWaitsForAnotherReadOfSchedules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := newFake()
		require.NoError(t, s.scheduleReads.acquire(t.Context(), false, false))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		require.Contains(t, s.ForecastRuns(ctx).NotChecked, "busy")

		s.scheduleReads.release()
		require.Nil(t, s.ForecastRuns(t.Context()))
	})
}
