package group

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// commitAll commits partitions in one call and returns the results by partition.
func commitAll(t testing.TB, s kafkaio.Session, commits ...kafkaio.Commit) map[connection.TopicPartition]error {
	t.Helper()
	type answer struct {
		connection.TopicPartition
		err error
	}
	answers := make(chan answer, len(commits)+1)
	for i, c := range commits {
		commits[i].Done = func(err error) {
			answers <- answer{connection.TopicPartition{Topic: c.Topic, Partition: c.Partition}, err}
		}
	}
	s.Commit(commits)
	got := map[connection.TopicPartition]error{}
	timeout := time.After(testkafka.Timeout)
	for range commits {
		select {
		case a := <-answers:
			got[a.TopicPartition] = a.err
		case <-timeout:
			require.FailNow(t, "a commit was never answered")
		}
	}
	require.Empty(t, answers, "an answer came twice")
	return got
}

// joinedMember starts a member of its own group that holds n partitions of a topic
// named like the group.
func joinedMember(t testing.TB, b testkafka.Broker, n int, change ...func(*Options)) (*member, kafkaio.Session, string) {
	t.Helper()
	topic := testkafka.UniqueName(t)
	b.CreateTopic(topic, n, nil)
	o := groupOptions(b, topic, topic)
	for _, c := range change {
		c(&o)
	}
	m := startMember(t, o)
	m.awaitClaims(n)
	s, _ := m.generation()
	return m, s, topic
}

func TestLargeCommitIsSplitIntoSeveralRequests(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const partitions = 200
		var largest atomic.Int64
		var seen *kfake.FaultHandle
		if f, ok := b.(*testkafka.FakeCluster); ok {
			seen = f.Fault(kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Count: -1, Observe: true, When: func(r kmsg.Request) bool {
				largest.Store(max(largest.Load(), int64(len(r.AppendTo(nil)))))
				return true
			}})
		}
		_, s, topic := joinedMember(t, b, partitions)
		metadata := strings.Repeat("m", 4000)
		commits := make([]kafkaio.Commit, partitions)
		for i := range commits {
			commits[i] = kafkaio.Commit{Topic: topic, Partition: int32(i), Offset: int64(i), Metadata: metadata}
		}
		for p, err := range commitAll(t, s, commits...) {
			require.NoError(t, err, p)
		}
		stored := testkafka.Committed(t, b, topic, topic)
		require.Len(t, stored, partitions)
		for p, c := range stored {
			require.Equal(t, testkafka.Commit{Offset: int64(p), Metadata: metadata}, c)
		}
		if seen != nil {
			require.GreaterOrEqual(t, seen.Hits(), 4)
			require.LessOrEqual(t, largest.Load(), int64(commitRequestSize)+1024)
		}
	})
}

func TestConcurrentCommitsShareRequest(t *testing.T) {
	b := testkafka.Fake(t)
	m, s, topic := joinedMember(t, b, 100)
	before := gathered(t, m.group.metrics.commitRequests)
	answers := make(chan error, 100)
	for p := range 100 {
		s.Commit([]kafkaio.Commit{{Topic: topic, Partition: int32(p), Offset: 1, Done: func(err error) { answers <- err }}})
	}
	for range 100 {
		require.NoError(t, <-answers)
	}
	require.LessOrEqual(t, gathered(t, m.group.metrics.commitRequests)-before, 20.0)
}

func TestPartitionCommitsStayInOrder(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		_, s, topic := joinedMember(t, b, 1)
		type answer struct {
			offset int64
			err    error
		}
		answers := make(chan answer, 20)
		for o := range int64(20) {
			s.Commit([]kafkaio.Commit{{Topic: topic, Offset: o, Metadata: fmt.Sprint(o), Done: func(err error) { answers <- answer{o, err} }}})
		}
		for o := range int64(20) {
			require.Equal(t, answer{o, nil}, <-answers)
		}
		require.Equal(t, testkafka.Commit{Offset: 19, Metadata: "19"}, testkafka.Committed(t, b, topic, topic)[0])
	})
}

func TestCommitIsRetriedOrFailedByErrorCode(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		code  *kerr.Error
		times int
		want  error // nil: the commit is stored eventually
	}{
		"illegal generation":         {kerr.IllegalGeneration, 1, kafkaio.ErrFenced},
		"unknown member":             {kerr.UnknownMemberID, 1, kafkaio.ErrFenced},
		"fenced instance":            {kerr.FencedInstanceID, 1, kafkaio.ErrFenced},
		"rebalance in progress":      {kerr.RebalanceInProgress, 1, kafkaio.ErrFenced},
		"topic not heard of yet":     {kerr.UnknownTopicOrPartition, 2, nil},
		"metadata too large":         {kerr.OffsetMetadataTooLarge, 1, kafkaio.ErrMetadataTooLarge},
		"alone and still too large":  {kerr.InvalidCommitOffsetSize, 1, kafkaio.ErrMetadataTooLarge},
		"not authorised":             {kerr.TopicAuthorizationFailed, 1, kafkaio.ErrUnavailable},
		"group not authorised":       {kerr.GroupAuthorizationFailed, 1, kafkaio.ErrUnavailable},
		"throttled":                  {kerr.PolicyViolation, 2, nil},
		"loading":                    {kerr.CoordinatorLoadInProgress, 2, nil},
		"coordinator not available":  {kerr.CoordinatorNotAvailable, 2, nil},
		"not the coordinator":        {kerr.NotCoordinator, 2, nil},
		"timed out":                  {kerr.RequestTimedOut, 1, nil},
		"an error without a meaning": {kerr.UnknownServerError, 1, nil},
	} {
		t.Run(name, func(t *testing.T) {
			b := testkafka.Fake(t)
			m, s, topic := joinedMember(t, b, 1)
			fault := b.Fault(kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Topic: topic, Err: tc.code, Count: tc.times})
			err := commitOne(t, s, topic, 0, 5, "x")
			require.Equal(t, tc.times, fault.Hits())
			if tc.want == nil {
				require.NoError(t, err)
				require.Equal(t, testkafka.Commit{Offset: 5, Metadata: "x"}, testkafka.Committed(t, b, topic, topic)[0])
				return
			}
			require.ErrorIs(t, err, tc.want)
			var code sarama.KError
			require.True(t, errors.As(err, &code), "the answer should say the broker's code")
			require.Equal(t, tc.code.Code, int16(code))
			require.Equal(t, errors.Is(tc.want, kafkaio.ErrFenced), s.(*Session).Lost())
			if s.(*Session).Lost() {
				hits := watchKeys(b, keyOffsetCommit)
				require.ErrorIs(t, commitOne(t, s, topic, 0, 6, ""), kafkaio.ErrFenced)
				require.Zero(t, hits.Hits(), "a lost session asks nobody")
			}
			_ = m
		})
	}
}

func TestCommitErrorFailsOnlyItsPartition(t *testing.T) {
	b := testkafka.Fake(t)
	_, s, topic := joinedMember(t, b, 5)
	fault := b.Fault(
		kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Topic: topic, Partitions: []int32{1}, Err: kerr.TopicAuthorizationFailed},
		kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Topic: topic, Partitions: []int32{2}, Err: kerr.OffsetMetadataTooLarge},
		kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Topic: topic, Partitions: []int32{3}, Err: kerr.CoordinatorLoadInProgress, Count: 3},
	)
	var commits []kafkaio.Commit
	for p := range int32(5) {
		commits = append(commits, kafkaio.Commit{Topic: topic, Partition: p, Offset: 9})
	}
	got := commitAll(t, s, commits...)
	require.Equal(t, 5, fault.Hits())
	require.NoError(t, got[connection.TopicPartition{Topic: topic, Partition: 0}])
	require.ErrorIs(t, got[connection.TopicPartition{Topic: topic, Partition: 1}], kafkaio.ErrUnavailable)
	require.ErrorIs(t, got[connection.TopicPartition{Topic: topic, Partition: 2}], kafkaio.ErrMetadataTooLarge)
	require.NoError(t, got[connection.TopicPartition{Topic: topic, Partition: 3}])
	require.NoError(t, got[connection.TopicPartition{Topic: topic, Partition: 4}])
	require.NoError(t, commitOne(t, s, topic, 2, 10, ""))
}

func TestOversizeCommitRequestIsHalved(t *testing.T) {
	b := testkafka.Fake(t)
	m, s, topic := joinedMember(t, b, 64)
	refuse := b.Fault(kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Topic: topic, Err: kerr.InvalidCommitOffsetSize, Count: -1, When: func(r kmsg.Request) bool {
		return len(r.(*kmsg.OffsetCommitRequest).Topics[0].Partitions) > 10
	}})
	var commits []kafkaio.Commit
	for p := range int32(64) {
		commits = append(commits, kafkaio.Commit{Topic: topic, Partition: p, Offset: 1, Metadata: strings.Repeat("m", 100)})
	}
	for p, err := range commitAll(t, s, commits...) {
		require.NoError(t, err, p)
	}
	require.Len(t, testkafka.Committed(t, b, topic, topic), 64)
	hits := refuse.Hits()
	require.Positive(t, hits)

	// The smaller request size is remembered for the next commits.
	for p, err := range commitAll(t, s, commits...) {
		require.NoError(t, err, p)
	}
	require.Equal(t, hits, refuse.Hits())
	require.NotNil(t, m)
}

func TestFailingCommitTimesOut(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	m, s, topic := joinedMember(t, b, 2, shortLease)
	fault := b.Fault(kfake.Fault{Keys: []kmsg.Key{keyOffsetCommit}, Topic: topic, Err: kerr.CoordinatorNotAvailable, Count: -1})
	got := commitAll(t, s, kafkaio.Commit{Topic: topic, Offset: 5}, kafkaio.Commit{Topic: topic, Partition: 1, Offset: 5})
	// Compute the most attempts that the backoff allows before the commit times out. A slow machine makes fewer.
	most := 0
	for spent, wait := time.Duration(0), minCommitBackoff; spent <= m.group.opts.commitBudget(); spent, wait = spent+wait, min(2*wait, maxCommitBackoff) {
		most++
	}
	require.LessOrEqual(t, gathered(t, m.group.metrics.commitRequests), float64(most))
	require.ErrorIs(t, got[connection.TopicPartition{Topic: topic, Partition: 0}], kafkaio.ErrUnavailable)
	require.ErrorIs(t, got[connection.TopicPartition{Topic: topic, Partition: 1}], sarama.ErrConsumerCoordinatorNotAvailable)
	require.Greater(t, fault.Hits(), 1)
	require.False(t, s.(*Session).Lost())
	fault.Remove()
	require.NoError(t, commitOne(t, s, topic, 0, 5, ""))
}

// A commit may time out in the middle of an attempt. Its error must be the broker's earlier one, not our own
// timeout.
func TestTimedOutCommitReportsEarlierBrokerError(t *testing.T) {
	b := testkafka.Fake(t)
	m, s, topic := joinedMember(t, b, 1)
	b.ControlKey(int16(keyOffsetCommit), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		return nil, nil, true // An answer could arrive before the expired context aborts the request.
	})
	said := sarama.ErrConsumerCoordinatorNotAvailable
	try := &commitAttempt{session: s.(*Session), last: said}
	expired, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	_, ok := m.group.committer.send(expired, try, []pendingCommit{{Commit: kafkaio.Commit{Topic: topic}}})
	require.False(t, ok)
	require.ErrorIs(t, try.last, said)
}

func TestCommitSurvivesDisconnect(t *testing.T) {
	b := testkafka.Fake(t)
	_, s, topic := joinedMember(t, b, 1)
	dropped := make(chan struct{})
	b.ControlKey(int16(keyOffsetCommit), func(kmsg.Request) (kmsg.Response, error, bool) {
		close(dropped)
		return nil, errors.New("cut the connection"), true
	})
	require.NoError(t, commitOne(t, s, topic, 0, 5, "x"))
	<-dropped
	require.Equal(t, int64(5), testkafka.Committed(t, b, topic, topic)[0].Offset)
}

func TestUnansweredCommitIsRetried(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	m, s, topic := joinedMember(t, b, 1, shortLease)
	silent := make(chan struct{})
	b.ControlKey(int16(keyOffsetCommit), func(kmsg.Request) (kmsg.Response, error, bool) {
		close(silent)
		return nil, nil, true
	})
	require.NoError(t, commitOne(t, s, topic, 0, 5, "x"))
	<-silent
	// The commit was retried within committer.budget, which must be shorter than the lease.
	require.Less(t, m.group.committer.budget, m.group.opts.RebalanceTimeout*7/10)
}

func TestStopFailsQueuedCommits(t *testing.T) {
	b := testkafka.Fake(t)
	m, s, topic := joinedMember(t, b, 3)
	silent := make(chan struct{}, 100)
	b.ControlKey(int16(keyOffsetCommit), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		silent <- struct{}{}
		return nil, nil, true
	})
	answers := make(chan error, 30)
	for i := range 30 {
		s.Commit([]kafkaio.Commit{{Topic: topic, Partition: int32(i % 3), Offset: int64(i), Done: func(err error) { answers <- err }}})
	}
	<-silent
	m.stop()
	require.Len(t, answers, 30)
	for range 30 {
		require.ErrorIs(t, <-answers, kafkaio.ErrUnavailable)
	}
	s.Commit([]kafkaio.Commit{{Topic: topic, Done: func(err error) { answers <- err }}})
	require.ErrorIs(t, <-answers, kafkaio.ErrUnavailable)
}

func TestStaleGenerationCannotCommit(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		m, s, topic := joinedMember(t, b, 1)
		now := s.(*Session)
		stale := &Session{committer: m.group.committer, Member: now.Member, Generation: now.Generation - 1}
		require.ErrorIs(t, commitOne(t, stale, topic, 0, 3, ""), kafkaio.ErrFenced)
		stranger := &Session{committer: m.group.committer, Member: "nobody", Generation: now.Generation}
		require.ErrorIs(t, commitOne(t, stranger, topic, 0, 3, ""), kafkaio.ErrFenced)
		require.NoError(t, commitOne(t, s, topic, 0, 2, ""))
		require.Equal(t, int64(2), testkafka.Committed(t, b, topic, topic)[0].Offset)
	})
}

func TestCommitToDeletedTopicDoesNotFailOtherTopics(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		kept, deleted := testkafka.UniqueName(t), testkafka.UniqueName(t)
		b.CreateTopic(kept, 1, nil)
		b.CreateTopic(deleted, 1, nil)
		m := startMember(t, groupOptions(b, kept, kept, deleted))
		m.awaitClaims(2)
		s, _ := m.generation()
		b.DeleteTopic(deleted)
		require.Eventually(t, func() bool {
			got := commitAll(t, s, kafkaio.Commit{Topic: kept, Offset: 4}, kafkaio.Commit{Topic: deleted, Offset: 4})
			require.NoError(t, got[connection.TopicPartition{Topic: kept, Partition: 0}])
			return errors.Is(got[connection.TopicPartition{Topic: deleted, Partition: 0}], kafkaio.ErrGone)
		}, testkafka.Timeout, 50*time.Millisecond)
		require.False(t, s.(*Session).Lost())
	})
}

func TestCommitRequestsKeepOrderAndNeverMixGenerations(t *testing.T) {
	c := &committer{wake: make(chan struct{}, 1), requestSize: commitRequestSize}
	c.ctx, c.cancel = t.Context(), func() {}
	one, two := &Session{committer: c}, &Session{committer: c}
	var fenced []int64
	add := func(s *Session, partition int32, offset int64) {
		c.enqueue(s, []kafkaio.Commit{{Topic: "t", Partition: partition, Offset: offset, Done: func(error) { fenced = append(fenced, offset) }}})
	}
	next := func() (offsets []int64) {
		for _, p := range c.next() {
			offsets = append(offsets, p.Offset)
		}
		return offsets
	}
	add(one, 0, 1)
	add(one, 1, 2)
	add(one, 0, 3) // must wait for offset 1, which is for the same partition
	add(two, 1, 4) // another session
	add(one, 2, 5)
	add(one, 1, 6) // must not overtake offset 4, which is for the same partition
	require.Equal(t, []int64{1, 2, 5}, next())
	require.Equal(t, []int64{3}, next())
	require.Equal(t, []int64{4}, next())
	add(two, 0, 7)
	one.lost.Store(true)
	require.Equal(t, []int64{7}, next())
	require.Equal(t, []int64{6}, fenced)
	require.Empty(t, next())
}

func TestCommitErrorCodesMapToRetryFencedDeniedOrTooLarge(t *testing.T) {
	want := map[sarama.KError]connection.CommitResult{
		0: connection.CommitStored, 3: connection.CommitGone, 12: connection.CommitTooLarge, 22: connection.CommitFenced, 25: connection.CommitFenced, 27: connection.CommitFenced,
		28: connection.CommitSplit, 29: connection.CommitDenied, 30: connection.CommitDenied, 82: connection.CommitFenced, 24: connection.CommitDenied,
		7: connection.CommitRetry, 14: connection.CommitRetry, 15: connection.CommitRetry, 16: connection.CommitRetry, -1: connection.CommitRetry, 999: connection.CommitRetry,
	}
	for code := range maps.Keys(want) {
		require.Equal(t, want[code], connection.ClassifyCommit(code), code)
	}
}
