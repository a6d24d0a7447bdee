package logread

import (
	"context"
	"errors"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/kafkaio"
)

// Search calls each for the records of a stream of fixed ranges, and reports its progress and failures to package lookup. The
// stream retries a failed fetch, unless its error is final. A record is valid only during the call.
func Search(ctx context.Context, s kafkaio.Stream, final func(error) bool, each func(*delay.Record)) error {
	var failure error
	for b, err := range Batches(ctx, s) {
		if err != nil {
			return errors.Join(err, failure)
		}
		failure = b.Err
		switch {
		case failure == nil:
			lookup.Advanced(ctx)
		case final(failure):
			return failure
		default:
			lookup.Failed(ctx, failure)
		}
		for i := range b.Records {
			each(&b.Records[i])
		}
	}
	return nil
}
