package exactlyonce

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/testing/testkafka"
)

// delayRequest keeps the broker from handling the next request of a kind until release is called.
func delayRequest(t *testing.T, b *testkafka.FakeCluster, key kmsg.Key) (await, release func()) {
	arrived := make(chan struct{})
	released := make(chan struct{})
	first := make(chan struct{}, 1)
	b.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
		select {
		case first <- struct{}{}:
			close(arrived)
			b.SleepControl(func() { <-released })
		default:
		}
		return nil, nil, false
	})
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)
	return func() { testkafka.RequireReturns(t, func() { <-arrived }) }, release
}

// joinForOvertaking returns a member that has committed offset 1. It has no signer, so that the test gives the signs.
func joinForOvertaking(t *testing.T) (*testkafka.FakeCluster, *member) {
	b := testkafka.Fake(t)
	m := newWorld(t, b, 1).join()
	s, _, _ := m.state()
	s.(*session).member.FastFailover = true
	m.mustCommit(1)
	return b, m
}

func (m *member) overtake() (result <-chan error, accepted bool) {
	s, _, _ := m.state()
	done := make(chan error, 1)
	return done, s.(group.Overtaker).Overtake(kafkaio.Commit{Topic: m.in, Offset: 1, Metadata: "sign", Done: func(err error) { done <- err }})
}

func (m *member) requireCommit(want testkafka.Commit) {
	m.t.Helper()
	require.Equal(m.t, want, testkafka.Committed(m.t, m.broker, m.name, m.in)[0])
}

func TestSignOvertakesRecordsButNotTheirOffset(t *testing.T) {
	t.Parallel()
	b, m := joinForOvertaking(t)
	awaitRecords, releaseRecords := delayRequest(t, b, kmsg.Produce)
	slow := m.call(kafkaio.Commit{Offset: 2}, record(m.out, "slow"))
	awaitRecords()
	sign, accepted := m.overtake()
	require.True(t, accepted)
	require.NoError(t, <-sign)
	m.requireCommit(testkafka.Commit{Offset: 1, Metadata: "sign"})

	awaitEnd, releaseEnd := delayRequest(t, b, kmsg.EndTxn)
	releaseRecords()
	awaitEnd()
	_, accepted = m.overtake()
	require.False(t, accepted)
	releaseEnd()
	require.NoError(t, slow().err)
	m.requireCommit(testkafka.Commit{Offset: 2})
	m.requireVisible(m.out, "slow")
}

func TestOffsetWaitsForTheSignThatOvertookIt(t *testing.T) {
	t.Parallel()
	b, m := joinForOvertaking(t)
	offsets := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Count: -1, Observe: true})
	awaitRecords, releaseRecords := delayRequest(t, b, kmsg.Produce)
	slow := m.call(kafkaio.Commit{Offset: 2}, record(m.out, "slow"))
	awaitRecords()
	awaitSign, releaseSign := delayRequest(t, b, kmsg.AddOffsetsToTxn)
	sign, accepted := m.overtake()
	require.True(t, accepted)
	awaitSign()
	releaseRecords()
	require.Never(t, func() bool { return offsets.Hits() > 0 }, 300*time.Millisecond, 10*time.Millisecond)
	releaseSign()
	require.NoError(t, <-sign)
	require.NoError(t, slow().err)
	require.Positive(t, offsets.Hits())
	m.requireCommit(testkafka.Commit{Offset: 2})
}
