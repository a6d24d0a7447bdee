package security

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"go.uber.org/zap"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/targets"
)

// pauseAccess pauses a target with the operator's printed ACLs, and grants the scheduler's ACLs one by
// one.
func pauseAccess(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, user)
	c := w.settings(logins)
	c.Targets.Allow = []string{w.target()}
	operator := *c
	operator.Kafka.SASL.Username = "scheduler"
	rules, _, err := admin.Access(t.Context(), c, admin.AccessOptions{Operator: true})
	require.NoError(t, err)
	for _, r := range rules {
		a := access(t, r)
		a.User = "scheduler"
		b.Grant(a)
	}
	service, err := targets.NewService(&operator, zap.NewNop())
	require.NoError(t, err)
	defer service.Close()
	pause := func(wait time.Duration) targets.Change {
		change, err := service.Pause(t.Context(), targets.Request{Target: w.target(), Wait: wait})
		require.NoError(t, err)
		return change
	}

	p := w.run(c)
	p.ready()
	require.False(t, pause(time.Second).InEffect, "the member may not see the state topic")
	require.NotContains(t, p.log.String(), c.StateTopic())
	p.end()

	b.Grant(testkafka.Access{User: user, Topic: c.StateTopic(), Operation: kadm.OpWrite})
	p = w.run(c)
	p.unready("nothing is sent")
	p.degraded(c.StateTopic(), "read the state topic")
	b.Grant(testkafka.Access{User: user, Topic: c.StateTopic(), Operation: kadm.OpRead})
	p.ready()
	require.Equal(t, 1, pause(patience).Confirmed)
}
