package app

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/status"
)

func TestGroupStatusRecoversFromStatusTopicErrors(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t, kfake.SeedTopics(2, "a-delay", "a-dlq"))
	c := testConfig(t, b.Addrs()...)
	c.Sources[0].MaxDelay = time.Hour
	b.CreateTopic(c.StatusTopic(), 3, nil) // by hand, with the cluster's defaults
	deny := func(key kmsg.Key) func() {
		return b.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Topic: c.StatusTopic(), Err: kerr.TopicAuthorizationFailed, Count: -1}).Remove
	}
	allowWrite, allowRead := deny(kmsg.Produce), deny(kmsg.Fetch)
	one := runMember(t, c, zap.NewNop())
	await := func(what string, is func(*status.View) bool) {
		t.Helper()
		deadline := time.Now().Add(waitLimit)
		for v := one.group.View(t.Context()); !is(v); v = one.group.View(t.Context()) {
			require.True(t, time.Now().Before(deadline), "%s: %+v", what, v)
			wait.Sleep(t.Context(), 50*time.Millisecond)
		}
	}
	await("a lone member is complete, and names the fix", func(v *status.View) bool {
		return v.Complete() && strings.Contains(v.Local, "grant Read") && strings.Contains(v.Members[0].Why, "is denied")
	})
	one.awaitReady()
	require.Empty(t, one.Status().Health.Degraded)

	other := *c
	other.Group.InstanceID = "two"
	runMember(t, &other, zap.NewNop())
	await("a second member is unknown", func(v *status.View) bool { return len(v.Members) == 2 && len(v.Uncovered) == 1 && !v.Complete() })
	allowWrite()
	allowRead()
	shared := func(v *status.View) bool { return v.Complete() && len(v.Members) == 2 && v.Local == "" }
	await("the ACLs are granted", shared)

	b.DeleteTopic(c.StatusTopic())
	deleted := time.Now()
	await("the topic is created again", func(v *status.View) bool { return shared(v) && v.Member("two").Report.At.After(deleted) })
}
