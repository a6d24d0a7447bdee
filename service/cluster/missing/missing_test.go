package missing

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

type fakeCluster struct {
	topics           []string
	err              error
	describes, lists int
}

func (f *fakeCluster) DescribeTopics(_ context.Context, names ...string) (map[string]kafkaadmin.TopicState, error) {
	f.describes++
	if f.err != nil {
		return nil, f.err
	}
	states := map[string]kafkaadmin.TopicState{}
	for _, name := range names {
		if !slices.Contains(f.topics, name) {
			states[name] = kafkaadmin.TopicState{Err: connection.ErrUnknownTopic}
		}
	}
	states["secret"] = kafkaadmin.TopicState{Err: connection.ErrForbidden}
	return states, nil
}

func (f *fakeCluster) Topics(context.Context) (all []kafkaadmin.TopicInfo, err error) {
	f.lists++
	for _, name := range f.topics {
		all = append(all, kafkaadmin.TopicInfo{Name: name})
	}
	return all, nil
}

func withSource(topics ...string) *config.Config {
	c := config.Default()
	c.Sources[0].Topics = topics
	return c
}

func TestNearNameIsTheMostSimilarUnreadTopic(t *testing.T) {
	cluster := &fakeCluster{topics: []string{"borders-delay", "orders", "orders-delay", "orders-dlq", "mail-delay", "orders-retry"}}
	for name, near := range map[string]string{
		"order-delay": "orders-delay", "ORDERS_DELAY": "orders-delay", "orders-dealy": "orders-delay",
		"payments-delay": "", "mails-delay": "", "order-dlx": "",
	} {
		found, err := Sources(t.Context(), cluster, withSource(name, "mail-delay"))
		require.NoError(t, err)
		require.Equal(t, []Topic{{Name: name, Source: true, Near: near}}, found)
	}
}

func TestWatcherFollowsTheClusterWithFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &fakeCluster{topics: []string{"orders", "orders-delay"}}
		w := NewWatcher(withSource("order-delay"))
		go w.Run(t.Context(), cluster)
		after := func(d time.Duration, names ...string) (found []Topic) {
			for range d / time.Second {
				<-time.After(time.Second)
				found = w.Among(names)
				synctest.Wait()
			}
			return found
		}
		require.Empty(t, after(10*time.Minute, "orders"))
		require.Equal(t, 10, cluster.describes)
		require.Equal(t, []Topic{{Name: "typo"}, {Name: "secret", Denied: true}}, after(2*time.Second, "typo", "secret"))
		require.Zero(t, cluster.lists, "a producer must not cause searches")

		want := []Topic{{Name: "order-delay", Source: true, Near: "orders-delay"}}
		require.Equal(t, want, after(time.Hour, "order-delay"))
		require.Less(t, cluster.lists, 10)
		require.Len(t, w.answers, 1)

		cluster.err = errors.New("no broker answers")
		require.Equal(t, want, after(5*time.Minute, "order-delay", "orders"))
		cluster.err = nil
		cluster.topics = append(cluster.topics, "order-delay")
		require.Empty(t, after(2*absenceKept, "order-delay", "orders"))
	})
}
