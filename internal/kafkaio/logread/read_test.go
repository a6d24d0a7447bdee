package logread

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

type fakeStream struct {
	out      chan kafkaio.Batch
	released int
	closed   bool
}

func newStream(positions ...int64) *fakeStream {
	s := &fakeStream{out: make(chan kafkaio.Batch, len(positions))}
	for _, next := range positions {
		s.out <- kafkaio.Batch{Next: next, Release: func() { s.released++ }}
	}
	return s
}

func (s *fakeStream) Batches() <-chan kafkaio.Batch { return s.out }
func (s *fakeStream) Close()                        { s.closed = true }

func TestBatchIteratorReadsToEndOfStream(t *testing.T) {
	s := newStream(1, 2)
	close(s.out)
	var got []int64
	for b, err := range Batches(t.Context(), s) {
		require.NoError(t, err)
		require.Len(t, got, s.released, "the current batch is not released yet")
		got = append(got, b.Next)
	}
	require.Equal(t, []int64{1, 2}, got)
	require.Equal(t, 2, s.released)
	require.True(t, s.closed)
}

func TestBreakFromBatchIteratorReleasesBatchAndClosesStream(t *testing.T) {
	s := newStream(1, 2)
	for _, err := range Batches(t.Context(), s) {
		require.NoError(t, err)
		break
	}
	require.Equal(t, 1, s.released)
	require.True(t, s.closed)
}

func TestBatchIteratorYieldsCauseOfCancelledContext(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cause := errors.New("stopped")
	cancel(cause)
	var got []error
	for _, err := range Batches(ctx, newStream()) {
		got = append(got, err)
	}
	require.Equal(t, []error{cause}, got)
}

func TestWaitForNextBatchTimesOutIfNoneArrives(t *testing.T) {
	_, err := Next(t.Context(), newStream(), time.After(time.Millisecond))
	require.ErrorIs(t, err, ErrTimeout)
}

func TestRecordsAtOrAboveEndOffsetAreCutFromBatch(t *testing.T) {
	records := []delay.Record{{Offset: 3}, {Offset: 5}}
	require.Equal(t, records[:1], Below(records, 5))
	require.Empty(t, Below(records, 3))
}

func TestOffsetsFarApartAreReadInSeparateRanges(t *testing.T) {
	require.Equal(t, []kafkaio.Range{
		{From: 0, Below: 1001, Only: []int64{0, 1000}},
		{From: 2001, Below: 2002, Only: []int64{2001}},
	}, Ranges([]int64{0, 1000, 2001}))
}
