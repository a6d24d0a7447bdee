package tiered

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRetryEndsAtItsLimitOrWithAnotherError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withheld := func() error { return ErrWithheld }
		began := time.Now()
		require.ErrorIs(t, Retry(t.Context(), func() error { return io.EOF }), io.EOF)
		require.ErrorIs(t, Retry(t.Context(), withheld), ErrWithheld)
		require.Equal(t, RetryFor, time.Since(began))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := Retry(ctx, withheld)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, ErrWithheld)
	})
}
