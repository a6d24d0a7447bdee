package pendingservice

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/pending"
)

func TestMain(m *testing.M) { testleak.Main(m) }

var person = Caller{Remote: "192.0.2.7:4711", Trusted: true, Interactive: true}

// fake is a service whose scans block until the channel finish has a value. Its changes cancel one of two records, and
// then wait to be stopped.
type fake struct {
	Pending

	finish chan struct{}
	silent bool // no broker answers
}

func (*fake) Close() {}

func (f *fake) Ping(ctx context.Context) error {
	if f.silent {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (f *fake) List(ctx context.Context, _ pending.Query, _ pending.OnRead) (*pending.Listing, error) {
	select {
	case <-f.finish:
		return &pending.Listing{}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (*fake) Plan(context.Context, pending.Change, pending.OnRead) (*pending.Plan, error) {
	return &pending.Plan{Matched: 2}, nil
}

func (*fake) Apply(ctx context.Context, _ *pending.Plan, report func(pending.Result), _ pending.OnRead) (pending.Summary, error) {
	report(pending.Result{Outcome: pending.Cancelled})
	<-ctx.Done()
	return pending.Summary{Matched: 2, Untouched: 1}, ctx.Err()
}

func newFake() (*Service, *fake, *observer.ObservedLogs) {
	core, logs := observer.New(zap.InfoLevel)
	s, f := New(config.Default(), zap.New(core)), &fake{finish: make(chan struct{})}
	s.OpenPending = func(*zap.Logger) (Pending, error) { return f, nil }
	return s, f, logs
}

// search starts a search in the background and returns once it is blocked or has ended.
func search(ctx context.Context, s *Service) <-chan error {
	answer := make(chan error, 1)
	go func() {
		_, err := s.List(ctx, person, pending.Query{})
		answer <- err
	}()
	synctest.Wait()
	return answer
}

func TestQueuedConsoleSearchesRunInArrivalOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, f, _ := newFake()
		ctx, abandon := context.WithCancel(t.Context())
		first, second, third, fourth := search(ctx, s), search(ctx, s), search(t.Context(), s), search(t.Context(), s)
		_, err := s.List(t.Context(), Caller{}, pending.Query{})
		require.ErrorIs(t, err, ErrBusy, "a program does not wait")
		abandon()
		require.ErrorIs(t, <-first, context.Canceled)
		require.ErrorIs(t, <-second, context.Canceled)
		for _, next := range []<-chan error{third, fourth} {
			f.finish <- struct{}{}
			require.NoError(t, <-next)
		}
	})
}

func TestSearchFailsAsBusyIfTooManyAreWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := newFake()
		running, began := search(t.Context(), s), time.Now()
		var waiting []<-chan error
		for range maxWaiting {
			waiting = append(waiting, search(t.Context(), s))
		}
		require.ErrorIs(t, <-search(t.Context(), s), ErrBusy)
		require.Zero(t, time.Since(began))
		for _, answer := range waiting {
			require.ErrorIs(t, <-answer, ErrBusy)
		}
		require.Equal(t, slotWait, time.Since(began))

		last := search(t.Context(), s)
		require.NoError(t, s.Close(t.Context()))
		require.ErrorIs(t, <-running, ErrStopping)
		require.ErrorIs(t, <-last, ErrStopping)
	})
}

func TestConsoleSearchFailsFastInKafkaOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, f, _ := newFake()
		f.silent = true
		began := time.Now()
		require.ErrorIs(t, <-search(t.Context(), s), ErrKafka)
		require.Equal(t, pingTimeout, time.Since(began))
	})
}

func TestInterruptedChangeOfPendingRecordsReportsPartialResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, logs := newFake()
		stops := []func(*Run){(*Run).Stop, func(*Run) { require.NoError(t, s.Close(t.Context())) }}
		for i, why := range []error{ErrInterrupted, ErrStopping} {
			run := s.Start(person, pending.Change{})
			synctest.Wait()
			require.EqualValues(t, 1, run.Count())
			stops[i](run)
			report, err := run.Wait()
			require.NoError(t, err)
			require.ErrorIs(t, report.Err, why)
			require.Len(t, report.Results, 1)
			require.Subset(t, logs.TakeAll()[0].ContextMap(), map[string]any{"remote": person.Remote, "untouched": int64(1), "error": why.Error()})
		}
	})
}
