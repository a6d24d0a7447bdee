package runner

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
)

// With a request for each group, the search ran out of time on a large cluster, and a renamed group skipped runs.
func TestSearchAsksForTheCommitsOfManyGroupsAtOnce(t *testing.T) {
	const groups, topic = 50, "a-schedule"
	cluster := testkafka.Fake(t)
	cluster.CreateTopic(topic, 1, spec.TopicSettings())
	c := config.Default()
	c.Kafka.Brokers = cluster.Addrs()
	admin, err := setup.Admin(c)
	require.NoError(t, err)
	defer admin.Close()
	p := &partition{clients: &clients{config: c, admin: admin}, topic: topic, log: zap.NewNop()}
	committer := testkafka.Admin(t, cluster)
	for i := range int64(groups) {
		progress := spec.WrittenRuns{TopicID: p.topicID.String(), Began: epoch, Time: epoch + i}
		offsets := kadm.Offsets{}
		offsets.Add(kadm.Offset{Topic: topic, At: i, LeaderEpoch: -1, Metadata: progress.Encode()})
		require.NoError(t, committer.CommitAllOffsets(t.Context(), fmt.Sprint(i, scheduleGroupSuffix), offsets))
	}
	var requests atomic.Int64
	cluster.ControlKey(int16(kmsg.OffsetFetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		requests.Add(1)
		return nil, nil, false
	})

	found := p.findOtherCommit(t.Context(), epoch+groups)

	require.NotNil(t, found)
	require.Equal(t, "49-schedules", found.group)
	require.EqualValues(t, 49, found.offset)
	require.LessOrEqual(t, requests.Load(), int64(len(cluster.Addrs())))
}
