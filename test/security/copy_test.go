package security

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"go.uber.org/zap"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/targets"
)

// The grants are those of docs/operate/security.md#copying-a-group.
func TestDocumentedAccessSufficesToCopyAGroup(t *testing.T) {
	b := start(t, testkafka.NewIssuer(t, password, tokenLifetime), nil)
	w := newWorld(t, b, user)
	old := w.settings(logins)
	old.Commit.MetadataLimit = offset.MinProgressLimit
	grant := func(to string, a testkafka.Access, operations ...kadm.ACLOperation) {
		for _, a.Operation = range operations {
			a.User = to
			b.Grant(a)
		}
	}
	grant(user, testkafka.Access{Topic: "__" + w.name, Prefixed: true}, kadm.OpRead, kadm.OpWrite, kadm.OpCreate)
	due := w.scatter()
	p := w.run(old)
	w.arrived(due)
	p.end()
	service, err := targets.NewService(old, zap.NewNop())
	require.NoError(t, err)
	defer service.Close()
	_, err = service.Pause(t.Context(), targets.Request{Target: w.target()})
	require.NoError(t, err)
	decision := kadm.Offsets{}
	decision.Add(kadm.Offset{Topic: w.source(), LeaderEpoch: -1, Metadata: offset.Decision{Below: 1}.String()})
	require.NoError(t, testkafka.Admin(t, b).CommitAllOffsets(t.Context(), setup.DecisionGroup(old), decision))

	const operator = "scheduler"
	c := *old
	c.Group.ID, c.Kafka.SASL.Username = "new-"+w.name, operator
	refused := func(why string) {
		_, err := admin.PlanCopy(t.Context(), &c, admin.CopyOptions{From: old.Group.ID})
		require.ErrorContains(t, err, why)
	}
	refused("grant Describe on group " + old.Group.ID)
	grant(operator, testkafka.Access{Group: old.Group.ID, Prefixed: true}, kadm.OpDescribe)
	grant(operator, testkafka.Access{Group: c.Group.ID, Prefixed: true}, kadm.OpRead)
	refused("grant Read on topic " + w.source())
	grant(operator, testkafka.Access{Topic: w.source()}, kadm.OpRead)
	refused("grant Read on the topic")
	grant(operator, testkafka.Access{Topic: old.ProgressTopic()}, kadm.OpRead)
	refused("grant Read, Write and Create")
	grant(operator, testkafka.Access{Topic: c.ProgressTopic()}, kadm.OpRead, kadm.OpWrite, kadm.OpCreate)
	refused("it is unknown whether targets are paused")
	grant(operator, testkafka.Access{Topic: old.StateTopic()}, kadm.OpRead)
	grant(operator, testkafka.Access{Topic: c.StateTopic()}, kadm.OpRead, kadm.OpWrite, kadm.OpCreate)

	plan, err := admin.PlanCopy(t.Context(), &c, admin.CopyOptions{From: old.Group.ID})
	require.NoError(t, err)
	require.NoError(t, admin.Copy(t.Context(), &c, plan))
	require.Equal(t, []string{c.ProgressTopic(), c.StateTopic()}, plan.Create)
	require.Equal(t, "send all", plan.Partitions[0].Decision)
	require.Empty(t, plan.Warnings)
	again, err := admin.PlanCopy(t.Context(), &c, admin.CopyOptions{From: old.Group.ID})
	require.NoError(t, err)
	require.False(t, again.Changes())
}
