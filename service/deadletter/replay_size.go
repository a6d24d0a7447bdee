package deadletter

import (
	"context"
	"fmt"
)

// A record that its target refuses aborts its transaction, and a consumer that reads uncommitted records then gets the others
// twice. So a record that may be too large has a transaction of its own.

// nearLimit reports whether a record of so many bytes may exceed a size limit in a batch of its own. The margin is for the
// framing, and for compression that enlarges it. A limit of 0 is none.
func nearLimit(size, limit int) bool { return limit > 0 && size+size/16+512 > limit }

// sizeLimits remembers the size limit of each target. It is not safe for concurrent use.
type sizeLimits map[string]int

func (known sizeLimits) of(ctx context.Context, c *Cluster, target string) (int, error) {
	limit, ok := known[target]
	if ok || c.SizeLimit == nil {
		return limit, nil
	}
	limit, err := c.SizeLimit(ctx, target)
	if err != nil {
		return 0, fmt.Errorf("read the size limit of %s: %w", target, brokerError{err})
	}
	known[target] = limit
	return limit, nil
}

// fitting returns how many leading records of a batch may share a transaction.
func (s *sender) fitting(ctx context.Context, b *replayBatch) (int, error) {
	const headerFraming = 10 // two varints
	for i := range b.records {
		r := &b.records[i]
		limit, err := s.limits.of(ctx, &s.cluster, r.Topic)
		switch {
		case err != nil:
			return 0, err
		case !nearLimit(sizeOf(r.Key, r.Value, r.Headers)+headerFraming*len(r.Headers), limit):
		case i > 0:
			return i, nil
		default:
			return b.leadingIdentical(), nil
		}
	}
	return len(b.records), nil
}

// leadingIdentical returns how many leading records of a batch are merged into one.
func (b *replayBatch) leadingIdentical() int {
	n := 1
	for n < len(b.letters) && b.identical(0, n) {
		n++
	}
	return n
}

// markLarge notes the dead letters that the sender will give a transaction of their own.
func (v *review) markLarge(ctx context.Context, c *Cluster) {
	ctx, cancel := reviewContext(ctx)
	defer cancel()
	limits := sizeLimits{}
	for n := range v.letters {
		l := &v.letters[n]
		if l.timing == notSent {
			continue
		}
		limit, err := limits.of(ctx, c, l.target())
		if err != nil {
			return // Only warnings depend on it.
		}
		l.large = nearLimit(int(l.size), limit)
	}
}
