package deadletter

import (
	"runtime"
	"slices"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// Headers that a replay does not send would nearly double a batch's memory.
func TestBatchKeepsOnlyHeadersThatItSends(t *testing.T) {
	const letters = 10
	p, _ := replayEnvOf().process(0)
	p.opts.Batch = 2 * letters
	l := loader{replayJob: newReplayJob(p, Replay{}), log: Log{Topic: "a-dlq"}, next: &replayBatch{}}
	var fetched []weak.Pointer[delay.Header]
	for i := range letters {
		rec := failureOf("k", i, "dlq-name", "close", "dlq-reason", "UNKNOWN_TOPIC", "delay-id", "a-delay/0/1", "retry-count", "5", "dlq-time", "1700000000000")
		rec.Offset = int64(i)
		fetched = append(fetched, weak.Make(&rec.Headers[0]))
		require.NoError(t, l.add(t.Context(), &rec))
	}

	runtime.GC()

	kept := slices.DeleteFunc(fetched, func(p weak.Pointer[delay.Header]) bool { return p.Value() == nil })
	require.LessOrEqual(t, len(kept), 1, "only the loader may refer to a dead letter, its last one")
	require.Len(t, l.next.records, letters)
	for _, out := range l.next.records {
		require.LessOrEqual(t, cap(out.Headers), len(out.Headers)+1)
	}
}
