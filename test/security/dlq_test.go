package security

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/deadletter"
)

// dlqAccess checks that the ACLs printed for the DLQ service are enough to read and replay dead letters.
func dlqAccess(t *testing.T, b *testkafka.Cluster) {
	l, c := newLeast(t, b)
	c.DeadLetters.Enabled, c.DeadLetters.Topics, c.DeadLetters.DataDir = true, []string{l.name + "-dlq"}, t.TempDir()
	rules, notes, err := admin.Access(t.Context(), c, admin.AccessOptions{Topics: []string{l.name}, Groups: []string{redelivered}})
	require.NoError(t, err)
	require.Empty(t, notes)
	for _, r := range rules {
		b.Grant(access(t, r))
	}
	l.round() // one of its records is a dead letter
	l.run(c)
	l.arrivedEverywhere()

	var ops deadletter.Operations
	require.Eventually(t, func() bool {
		ops, err = admin.OpenDLQ(t.Context(), c, admin.DLQOptions{}, zap.NewNop())
		return err == nil
	}, patience, 50*time.Millisecond)
	defer func() { require.NoError(t, ops.Close()) }()
	require.Eventually(t, func() bool {
		n, err := ops.Count(t.Context(), deadletter.Filter{})
		return err == nil && n == 1
	}, patience, 50*time.Millisecond)
	r, err := ops.Replay(t.Context(), deadletter.Request{
		Filter: deadletter.Filter{Topics: []string{l.name + "-dlq"}}, To: deadletter.Target{Topic: l.target()}, By: "test",
	}, nil)
	require.NoError(t, err)
	require.EqualValues(t, 1, r.Sent, "%+v", r)
	require.Len(t, testkafka.ReadAll(t, b, l.target(), 2, patience), 2)
}
