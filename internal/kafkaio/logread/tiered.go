package logread

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"delay-scheduler/internal/base/tiered"
	"delay-scheduler/internal/kafkaio"
)

// UntilFailure is like Batches, but ends with the error of a failed fetch. Tiered storage that withholds records is a failure only
// after tiered.RetryFor without a batch.
func UntilFailure(ctx context.Context, s kafkaio.Stream) iter.Seq2[*kafkaio.Batch, error] {
	return batches(s, func() (kafkaio.Batch, error) { return nextFetched(ctx, s) })
}

func nextFetched(ctx context.Context, s kafkaio.Stream) (kafkaio.Batch, error) {
	var giveUp <-chan time.Time // nil until records are withheld
	for {
		b, err := Next(ctx, s, giveUp)
		switch {
		case errors.Is(err, ErrTimeout):
			return b, fmt.Errorf("tried for %v: %w", tiered.RetryFor, tiered.ErrWithheld)
		case err != nil && giveUp != nil:
			return b, fmt.Errorf("%w: %w", err, tiered.ErrWithheld)
		case err != nil:
			return b, err
		case !errors.Is(b.Err, tiered.ErrWithheld):
			return b, b.Err
		case giveUp == nil:
			giveUp = time.After(tiered.RetryFor) // The stream tries again by itself.
		}
	}
}
