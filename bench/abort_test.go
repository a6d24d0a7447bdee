package main

import (
	"context"
	"io"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFailedBenchmarkRunsAllCleanupsInReverseOrder(t *testing.T) {
	var order []int
	err := try(func() {
		f := &fixture{}
		defer f.close()
		f.onClose(func() { order = append(order, 1) })
		f.onClose(func() { order = append(order, 2); check(fs.ErrClosed) })
		check(io.EOF)
	})

	require.Equal(t, []int{2, 1}, order)
	require.ErrorIs(t, err, io.EOF)
	require.ErrorIs(t, err, fs.ErrClosed)
}

func TestPanicToErrorHelperRethrowsUnexpectedPanic(t *testing.T) {
	require.PanicsWithValue(t, "bug", func() { _ = try(func() { panic("bug") }) })
}

func TestFailedGoroutineCancelsContextOfParallelOnes(t *testing.T) {
	fail, block := func(context.Context) { check(io.EOF) }, func(ctx context.Context) { <-ctx.Done() }

	require.ErrorIs(t, try(func() { during(t.Context(), fail, block) }), io.EOF)
	require.ErrorIs(t, try(func() { during(t.Context(), block, fail) }), io.EOF)
}
