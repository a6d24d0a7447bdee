package produce

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// Records that were never sent must not wait for the outcome of an earlier batch in doubt. They would fill
// the in-flight capacity that all partitions of the topic share.
func TestBatchesQueuedBehindStuckBatchTimeOut(t *testing.T) {
	t.Parallel()
	const n = 10 // one batch
	c := testkafka.Fake(t, kfake.SeedTopics(1, "unsure"))
	applied := c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Err: kerr.RequestTimedOut})
	refused := c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Err: kerr.NotEnoughReplicas, Count: -1})
	p, acks := testProducer(t, c, nil)
	require.Nil(t, p.Resolve(t.Context(), "unsure"))
	produceNumbered(p, "unsure", 0, n, 1)
	ctx, cancel := context.WithTimeout(t.Context(), testkafka.Timeout)
	defer cancel()
	require.NoError(t, applied.Wait(ctx, 1))
	require.NoError(t, refused.Wait(ctx, 1))
	setPatience(p, 300*time.Millisecond)
	produceNumbered(p, "unsure", n, 2*n, 1)
	for _, a := range acks.wait(t, n) {
		require.GreaterOrEqual(t, a.Tag.(numberedTag).number, n)
		require.Equal(t, kafkaio.Transient, a.Err.Class)
		require.Equal(t, delay.Part{Index: 0, Of: 1}, a.Err.Part)
		require.False(t, a.Uncertain)
	}
	setPatience(p, time.Minute)
	refused.Remove()
	require.Nil(t, p.ResolvePart(t.Context(), "unsure", 0))
	produceNumbered(p, "unsure", n, 2*n, 1)
	got := acks.wait(t, 3*n)
	require.Equal(t, map[kafkaio.Class]int{kafkaio.Transient: n, 0: 2 * n}, classes(got))
	requireTagsInOrder(t, got[n:], 2*n, 1)
	requireOnce(t, testkafka.ReadExactly(t, c, "unsure", 2*n), 2*n)
}

func TestLeaderlessPartitionGivesTransientWriteError(t *testing.T) {
	v := topicMetadata{name: "some", parts: []partitionMetadata{{leader: 1}, {leader: -1}}}
	require.Nil(t, v.writeError())
	require.Nil(t, v.partitionWriteError(0))
	for _, none := range []int32{1, 2} {
		refusal := v.partitionWriteError(none)
		require.Equal(t, kafkaio.Transient, refusal.Class)
		require.ErrorContains(t, refusal, fmt.Sprint("some/", none))
	}
	v.forbidden = true
	require.Equal(t, kafkaio.NotAuthorized, v.partitionWriteError(0).Class)
}
