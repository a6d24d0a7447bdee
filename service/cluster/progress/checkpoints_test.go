package progress

import (
	"cmp"
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

// checkpointLog is a progress topic that keeps the checkpoints written to it, and the scheduler that they come from.
type checkpointLog struct {
	offset.ProgressReader

	mu      sync.Mutex
	current evidence.Checkpoint
	written []evidence.Checkpoint
	err     error
}

func (l *checkpointLog) AppendProgress(ctx context.Context, _ string, _ int32, _, value []byte) (offset.Address, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.written = append(l.written, evidence.DecodeCheckpoints(config.Default().Group.ID, value)...)
	}
	return offset.Address{}, cmp.Or(l.err, ctx.Err())
}

func (l *checkpointLog) checkpoints() []evidence.Checkpoint {
	l.mu.Lock()
	defer l.mu.Unlock()
	return []evidence.Checkpoint{l.current}
}

// writtenWithin makes a change, lets time pass, and returns the offsets that were written meanwhile.
func (l *checkpointLog) writtenWithin(t *testing.T, d time.Duration, change func()) (offsets []int64) {
	l.mu.Lock()
	l.written = nil
	change()
	l.mu.Unlock()
	wait.Sleep(t.Context(), d)
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.written {
		offsets = append(offsets, c.Offset)
	}
	return offsets
}

func TestCheckpointsAreWrittenWhenAResetDependsOnThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &checkpointLog{current: evidence.Checkpoint{Topic: "a-delay", Offset: 10}}
		m := NewMember(config.Default(), nil, l, zap.NewNop())
		m.topic.wasMissing.Store(true)
		c := NewCheckpoints(m, l.checkpoints)
		go c.Run(t.Context())
		nothing := func() {}

		require.Empty(t, l.writtenWithin(t, time.Minute, nothing), "the topic is being created")
		require.Equal(t, []int64{10}, l.writtenWithin(t, time.Second, func() { m.observe(nil) }))
		require.Empty(t, l.writtenWithin(t, time.Minute, func() { l.current.Offset = 20 }))
		require.Equal(t, []int64{20}, l.writtenWithin(t, checkpointEvery, nothing))
		require.Equal(t, []int64{5}, l.writtenWithin(t, time.Second, func() { l.current.Offset = 5 }))
		require.Len(t, l.writtenWithin(t, time.Second, func() { l.current.Provisional = true }), 1)
		require.Len(t, l.writtenWithin(t, time.Second, func() { l.current.Provisional = false }), 1, "a log without an id has got its first record")
		require.Empty(t, l.writtenWithin(t, time.Minute, func() { l.current.Held, l.err = true, errOutage }))
		require.Equal(t, []int64{5}, l.writtenWithin(t, time.Second, func() { l.err = nil }))
		require.Equal(t, []int64{5}, l.writtenWithin(t, 90*time.Minute, func() { m.retention.Store(int64(4 * time.Hour)) }), "before retention deletes it")

		require.False(t, c.Flush(t.Context()))
		require.Len(t, l.written, 2)

		over, cancel := context.WithCancel(t.Context())
		cancel()
		require.Empty(t, l.writtenWithin(t, time.Second, func() { l.current.Drained = true }))
		require.True(t, c.Flush(over), "a clean stop is stored even if the drain took all its time")
	})
}
