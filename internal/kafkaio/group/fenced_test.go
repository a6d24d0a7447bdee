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

func TestMemberWithFencedCommitsJoinsAgainWhileItsHeartbeatsSucceed(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	m, s, topic := joinedMember(t, b, 1)
	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.UnknownMemberID, Count: 1})
	require.ErrorIs(t, commitOne(t, s, topic, 0, 1, ""), kafkaio.ErrFenced)

	m.awaitAssign(2)
	s, _ = m.generation()
	require.NoError(t, commitOne(t, s, topic, 0, 1, ""))
}

func TestMemberWithFencedCommitsEndsIfItsInstanceIDIsTaken(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	m, s, topic := joinedMember(t, b, 1, func(o *Options) { o.InstanceID = "one" })
	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.FencedInstanceID, Count: 1})
	require.ErrorIs(t, commitOne(t, s, topic, 0, 1, ""), kafkaio.ErrFenced)

	testkafka.RequireReturns(t, func() { <-m.done })
	require.ErrorIs(t, m.err, ErrFencedInstance)
}
