package retry

import (
	"context"
	"math"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// attempts is what happens to a record under KeepOrder. Times count from the consumer's start.
type attempts struct {
	calls        []time.Duration
	deadLettered bool
}

// expectAttempts returns the attempts at a record that is first handled at the given time, and fails that many times.
func expectAttempts(p *Policy, at time.Duration, failures int) attempts {
	first := at
	var want attempts
	for retries := 0; ; retries++ {
		want.calls = append(want.calls, at)
		if retries == failures {
			return want
		}
		tooOld := p.MaxAge > 0 && at-first > p.MaxAge
		if tooOld || retries == p.MaxAttempts {
			want.deadLettered = true
			return want
		}
		at += p.Steps[min(retries, len(p.Steps)-1)]
	}
}

// Records fail under a random policy. The time of each handler call, and each dead letter, must be that of the model.
func TestKeepOrderRetriesUntilMaxAttemptsOrMaxAge(t *testing.T) {
	r := newRand(t)
	seconds := func(most int) time.Duration { return time.Duration(1+r.IntN(most)) * time.Second }
	for i := range 21 {
		p := &Policy{Steps: []time.Duration{seconds(3), seconds(3)}, MaxAttempts: r.IntN(6), MaxAge: seconds(8)}
		switch i % 3 { // Either limit applies alone, or both do.
		case 0:
			p.MaxAge = 0
		case 1:
			p.MaxAttempts = math.MaxInt32
		}
		o := options()
		o.KeepOrder = true
		o.Backoff = p
		o.QuickAttempts = 1
		o.Workers = 1 + r.IntN(3)
		o.ExactlyOnce = r.IntN(2) == 0
		bubble(t, func(t *testing.T, k *cluster) { retriesInPlace(t, k, o, r) })
	}
}

func retriesInPlace(t *testing.T, k *cluster, o ConsumerOptions, r *rand.Rand) {
	const records = 8
	failures := make([]int, records)
	want := make([]attempts, records)
	free := map[string]time.Duration{} // when each key's next record may start
	var end time.Duration
	for i := range records {
		key := itoa(r.IntN(3))
		k.append("orders", 0, key)
		failures[i] = []int{r.IntN(6), math.MaxInt}[r.IntN(2)]
		want[i] = expectAttempts(o.Backoff, free[key], failures[i])
		free[key] = want[i].calls[len(want[i].calls)-1]
		end = max(end, free[key])
	}

	start := time.Now()
	var mu sync.Mutex // guards got
	got := make([]attempts, records)
	s := k.start(o, func(_ context.Context, rec *delay.Record) error {
		mu.Lock()
		defer mu.Unlock()
		a := &got[rec.Offset]
		a.calls = append(a.calls, time.Since(start))
		if len(a.calls) <= failures[rec.Offset] {
			return errDown
		}
		return nil
	})
	s.join(0)
	after(end + time.Second)
	s.stop()

	for _, dead := range k.in("orders-dlq") {
		_, at, _ := readAt(dead)
		a := &got[at]
		require.False(t, a.deadLettered, "record %d was dead-lettered twice", at)
		a.deadLettered = true
		require.Equal(t, "MAX_RETRY_EXCEEDED", header(dead.Headers, "dlq-reason"))
		require.Equal(t, itoa(len(a.calls)), header(dead.Headers, "retry-count"))
		require.Equal(t, strconv.FormatInt(start.Add(a.calls[0]).UnixMilli(), 10), header(dead.Headers, "first-failure-time"))
	}
	require.Equal(t, want, got, "policy %+v", *o.Backoff)
	require.Empty(t, k.in("orders-retry"))
	require.Equal(t, int64(records), k.committed("orders", 0))
}
