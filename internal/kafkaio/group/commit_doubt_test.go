package group

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

func TestTimedOutCommitIsConfirmedByOffsetFetch(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	_, s, topic := joinedMember(t, b, 1, shortLease)
	// The broker returns this code after it has stored the offsets.
	fault := b.Fault(kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Topic: topic, Err: kerr.RequestTimedOut, Count: -1})
	// The first OffsetFetch reaches a coordinator that is still loading.
	look := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetFetch}, Err: kerr.CoordinatorLoadInProgress, Group: topic, TopLevel: true})
	require.NoError(t, commitOne(t, s, topic, 0, 5, "x"))
	require.Greater(t, fault.Hits(), 1, "it should have been tried again")
	require.Equal(t, 1, look.Hits())
}

// A member repeats an identical commit to check that it still owns the partition. If the repeat fails, finding the
// earlier commit on the broker must not count as success.
func TestFailedCommitIsNotMistakenForIdenticalEarlierCommit(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	_, s, topic := joinedMember(t, b, 1, shortLease)
	require.NoError(t, commitOne(t, s, topic, 0, 5, "x"))
	b.Fault(kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Topic: topic, Err: kerr.NotCoordinator, Count: -1})
	require.ErrorIs(t, commitOne(t, s, topic, 0, 5, "x"), kafkaio.ErrUnavailable)
}

func TestFailedCommitIsNotMistakenForPreviousOwnersCommit(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	former, s, topic := joinedMember(t, b, 1, shortLease)
	require.NoError(t, commitOne(t, s, topic, 0, 5, "x"))
	former.stop()
	m := startMember(t, former.group.opts)
	m.awaitClaims(1)
	s, _ = m.generation()
	b.Fault(kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Topic: topic, Err: kerr.NotCoordinator, Count: -1})
	require.ErrorIs(t, commitOne(t, s, topic, 0, 5, "x"), kafkaio.ErrUnavailable)
}

func TestUnknownPartitionDoesNotBlockOtherCommits(t *testing.T) {
	b := testkafka.Fake(t)
	_, s, topic := joinedMember(t, b, 2)
	fault := b.Fault(kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Topic: topic, Partitions: []int32{1}, Err: kerr.UnknownTopicOrPartition, Count: -1})
	unknown := make(chan error, 2)
	for o := range int64(2) {
		s.Commit([]kafkaio.Commit{{Topic: topic, Partition: 1, Offset: o, Done: func(err error) { unknown <- err }}})
	}
	require.NoError(t, fault.Wait(t.Context(), 1))
	for o := range int64(20) {
		require.NoError(t, commitOne(t, s, topic, 0, o, ""))
	}
	require.Empty(t, unknown, "the others have waited for it")
	fault.Remove()
	require.NoError(t, <-unknown)
	require.NoError(t, <-unknown)
	require.Equal(t, int64(1), testkafka.Committed(t, b, topic, topic)[1].Offset)
}

// A coordinator that has just started may not know a topic yet. A second broker must confirm the deletion, because
// the pending records of a deleted topic are dropped.
func TestTopicDeletionIsConfirmedByTwoBrokers(t *testing.T) {
	b := testkafka.Fake(t, kfake.NumBrokers(2))
	_, s, topic := joinedMember(t, b, 1)
	b.Fault(kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Topic: topic, Err: kerr.UnknownTopicOrPartition})
	asked := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: topic, Err: kerr.UnknownTopicOrPartition, When: func(r kmsg.Request) bool {
		return len(r.(*kmsg.MetadataRequest).Topics) == 1
	}})
	require.NoError(t, commitOne(t, s, topic, 0, 5, "x"))
	require.Equal(t, 1, asked.Hits())
}
