package group

import (
	"math"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

func testClient(t testing.TB, b testkafka.Endpoint) *saramaClient {
	t.Helper()
	o := groupOptions(b, "g", "t")
	c, err := newSaramaClient(o.Options, o.saramaConfig(), o.ID, func(error) {}, func() {})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

func TestMissingTopicHasNoPartitionsInsteadOfAnError(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("there", 3, nil)
	c := testClient(t, b)

	require.NoError(t, c.RefreshMetadata("there", "not-there"))
	partitions, err := c.Partitions("there")
	require.NoError(t, err)
	require.Equal(t, []int32{0, 1, 2}, partitions)
	partitions, err = c.Partitions("not-there")
	require.NoError(t, err, "the library would fail the whole join")
	require.Empty(t, partitions)

	b.DeleteTopic("there")
	require.NoError(t, c.RefreshMetadata("there"))
	partitions, err = c.Partitions("there")
	require.NoError(t, err)
	require.Empty(t, partitions)
}

func TestCachedTopicMetadataSurvivesBrokerOutage(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("there", 3, nil)
	c := testClient(t, b)
	require.NoError(t, c.RefreshMetadata("there"))
	b.Close()
	require.NoError(t, c.RefreshMetadata("there"), "what was known is good enough")
	partitions, err := c.Partitions("there")
	require.NoError(t, err)
	require.Len(t, partitions, 3)
	require.ErrorContains(t, c.RefreshMetadata("there", "other"), `"other"`)
}

func TestClientGivenToSaramaConsumerGroupCannotFetchRecords(t *testing.T) {
	c := testClient(t, testkafka.Addrs{"127.0.0.1:1"})
	require.True(t, c.PartitionNotReadable("t", 0))
	oldest, err := c.GetOffset("t", 0, sarama.OffsetOldest)
	require.NoError(t, err)
	newest, err := c.GetOffset("t", 0, sarama.OffsetNewest)
	require.NoError(t, err)
	require.Equal(t, []int64{0, math.MaxInt64}, []int64{oldest, newest}, "every committed offset is in range")
	leader, _, err := c.LeaderAndEpoch("t", 0)
	require.NoError(t, err)
	_, err = leader.Fetch(&sarama.FetchRequest{})
	require.ErrorIs(t, err, sarama.ErrNotConnected)
}

func TestInterruptedCoordinatorLookupFailsBeforeItsTimeout(t *testing.T) {
	c := testClient(t, testkafka.Addrs{"127.0.0.1:1"})
	ended := make(chan error)
	go func() {
		_, err := c.Coordinator("g")
		ended <- err
	}()
	c.interrupt()
	select {
	case err := <-ended:
		require.Error(t, err)
	case <-time.After(findCoordinatorTimeout - time.Second):
		require.FailNow(t, "the search should end")
	}
}

func TestJoinDetectsDeadCoordinator(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, 1, nil)
	swallowed := make(chan struct{})
	b.ControlKey(int16(keyJoinGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
		close(swallowed)
		return nil, nil, true
	})
	o := groupOptions(b, topic, topic)
	o.RebalanceTimeout = 5 * time.Minute
	m := startMember(t, o)
	<-swallowed
	node := b.Coordinator(topic)
	b.Freeze(node)
	require.Eventually(t, func() bool { return m.group.Status().LastError != "" }, testkafka.Timeout, 5*time.Millisecond)
	b.Thaw(node)
	m.awaitClaims(1)
}
