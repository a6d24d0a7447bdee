package security

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/deadletter"
)

// replayWithoutPauses grants the printed ACLs of a replay, but Read on the state topic last.
func replayWithoutPauses(t *testing.T, b *testkafka.Cluster) {
	l, c := newLeast(t, b)
	c.DeadLetters.Enabled = true
	rules, _, err := admin.Access(t.Context(), c, admin.AccessOptions{Topics: []string{l.name}})
	require.NoError(t, err)
	var withheld []testkafka.Access
	for _, r := range rules {
		switch {
		case r.Name != c.StateTopic():
			b.Grant(access(t, r))
		case r.Operation == "Read":
			withheld = append(withheld, access(t, r))
		}
	}
	testkafka.Produce(t, b, &kgo.Record{Topic: l.name + "-dlq", Value: []byte("payment")})
	ops, err := admin.OpenDLQ(t.Context(), c, admin.DLQOptions{Scan: true}, zap.NewNop())
	require.NoError(t, err)
	defer func() { require.NoError(t, ops.Close()) }()
	request := deadletter.Request{Filter: deadletter.Filter{Topics: []string{l.name + "-dlq"}}, To: deadletter.Target{Topic: l.target()}, Again: true}

	r, err := ops.Replay(t.Context(), request, nil)
	require.Zero(t, r.Sent)
	require.ErrorContains(t, err, "grant READ on the topic "+c.StateTopic())

	require.Len(t, withheld, 1)
	b.Grant(withheld[0])
	r, err = ops.Replay(t.Context(), request, nil)
	require.NoError(t, err)
	require.EqualValues(t, 1, r.Sent)
}
