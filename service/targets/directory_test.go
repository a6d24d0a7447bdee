package targets

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

func TestGroupMemberListsPausedTargetsWithoutAskingKafka(t *testing.T) {
	b, c := testkafka.Fake(t), config.Default()
	c.Kafka.Brokers = b.Addrs()
	for _, topic := range []string{"orders", "orders-delay"} {
		b.CreateTopic(topic, 1, nil)
	}
	service, err := NewService(c, zap.NewNop())
	require.NoError(t, err)
	defer service.Close()
	m := NewMember(c, service.topic.Cluster, service.topic.Admin, alone{}, zap.NewNop())
	d := NewDirectory(m, service.sources)
	_, err = d.List(t.Context(), nil)
	require.ErrorContains(t, err, "reading the paused targets")

	_, err = service.Pause(t.Context(), Request{Target: "orders", Reason: "migration"})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	d.Await(ctx, "orders", true)
	stop()
	running.Wait()
	stored, err := service.List(t.Context())
	require.NoError(t, err)
	require.Equal(t, "migration", stored.Targets[0].Pause.Reason)
	list, err := d.List(t.Context(), []string{"other", "orders"})
	require.NoError(t, err)
	require.Equal(t, append(stored.Targets, Target{Name: "other"}), list.Targets)

	service.Close() // This also closes the admin client that the member uses.
	list, err = d.List(t.Context(), nil)
	require.NoError(t, err)
	require.Equal(t, stored.Targets, list.Targets)
}

func TestTargetsAndPausesAreListedWithoutRunningScheduler(t *testing.T) {
	b, c := testkafka.Fake(t), config.Default()
	c.Kafka.Brokers = b.Addrs()
	b.CreateTopic("orders", 1, nil)
	service, err := NewService(c, zap.NewNop())
	require.NoError(t, err)
	defer service.Close()
	d := service.Directory()
	list, err := d.List(t.Context(), []string{"orders"})
	require.NoError(t, err)
	require.Equal(t, []Target{{Name: "orders", Exists: true}}, list.Targets)

	_, err = service.Pause(t.Context(), Request{Target: "orders", Reason: "migration"})
	require.NoError(t, err)
	d.Await(t.Context(), "orders", true)
	list, err = d.List(t.Context(), nil)
	require.NoError(t, err)
	require.Equal(t, "migration", list.Targets[0].Pause.Reason)
}
