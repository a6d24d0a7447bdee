package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/pending"
)

// commit writes offsets and metadata for a group that has no members.
func commit(t *testing.T, brokers, group string, commits ...kadm.Offset) {
	t.Helper()
	all := kadm.Offsets{}
	for _, c := range commits {
		c.LeaderEpoch = -1
		all.Add(c)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	require.NoError(t, kadm.NewClient(client(t, brokers)).CommitAllOffsets(ctx, group, all))
}

func topicID(t *testing.T, brokers, topic string) offset.TopicID {
	t.Helper()
	topics, err := kadm.NewClient(client(t, brokers)).ListTopics(t.Context(), topic)
	require.NoError(t, err)
	return offset.TopicID(topics[topic].ID)
}

func TestOffsetsCommandExplainsForeignOrDamagedCommits(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders-delay", "paid-delay")
	tracker := offset.New(offset.Options{TopicID: topicID(t, brokers, "paid-delay")})
	tracker.Read(0, 10, 1, false)
	tracker.Read(1, 5, 1, false)
	tracker.Due(1, 5)
	tracker.Complete(1, 5)
	ours := testcommit.Exact(t, tracker).Metadata
	commit(t, brokers, "g",
		kadm.Offset{Topic: "orders-delay", Partition: 0, Metadata: "checkpoint of somebody else"},
		kadm.Offset{Topic: "orders-delay", Partition: 1, Metadata: ours},
		kadm.Offset{Topic: "paid-delay", Partition: 0, Metadata: ours[:20]})

	r := testcli.RequireOK(t, scheduler(t, "offsets", "show", "--brokers", brokers, "--group-id", "g"))

	require.Contains(t, r.Stdout, "orders-delay/0: the metadata is another program's")
	require.Contains(t, r.Stdout, "orders-delay/1: the commit was copied by a mirror, or its topic was recreated")
	require.Contains(t, r.Stdout, "paid-delay/0: damaged commit metadata")
	require.Contains(t, r.Stdout, "paid-delay/1: no commit")
	require.Equal(t, command.ExitFailure, scheduler(t, "offsets", "show", "--brokers", brokers, "--topic", "nope").Code)
}

func TestOffsetsCommandMarksPartitionAsNotScheduledYet(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders-delay")
	record := &kgo.Record{Topic: "orders-delay", Partition: 1}
	require.NoError(t, client(t, brokers, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), record).FirstErr())
	commit(t, brokers, "g",
		kadm.Offset{Topic: "orders-delay", Partition: 0, Metadata: offset.Candidate},
		kadm.Offset{Topic: "orders-delay", Partition: 1, Metadata: offset.Candidate})

	r := testcli.RequireOK(t, scheduler(t, "offsets", "show", "--brokers", brokers, "--group-id", "g"))

	require.Contains(t, r.Stdout, "orders-delay/1: not scheduled yet")
	require.NotContains(t, r.Stdout, "orders-delay/0: ")
}

// The commit is from 1.1.0 without the progress topic. It marks all records complete except the later half of those for one target.
func TestOffsetsCommandShowsLaggingTarget(t *testing.T) {
	t.Parallel()
	const records = 200
	brokers := broker(t, "orders-delay")
	c := client(t, brokers, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	const metadata = "ds1.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAABkAQwAZN6y1e3uZsYBALgs_vYYE3dqxgEBwxg0FQ"
	base := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	targetOf := func(i int64) string { return []string{"slow", "fast"}[i%2] }
	due := func(i int64) int64 { return base.UnixMilli() + i + 1000 }
	for i := range int64(records) {
		require.NoError(t, c.ProduceSync(t.Context(), &kgo.Record{
			Topic: "orders-delay", Timestamp: base.Add(time.Duration(i) * time.Millisecond),
			Headers: []kgo.RecordHeader{{Key: "target-topic", Value: []byte(targetOf(i))}, {Key: "delay-ms", Value: []byte("1000")}},
		}).FirstErr())
	}
	commit(t, brokers, "g", kadm.Offset{Topic: "orders-delay", Partition: 0, At: records / 2, Metadata: metadata})

	args := []string{"offsets", "show", "--brokers", brokers, "--group-id", "g"}
	all := testcli.Parse[[]admin.PartitionOffsets](t, testcli.RequireOK(t, scheduler(t, append(args, "-o", "json")...)))
	text := testcli.RequireOK(t, scheduler(t, args...)).Stdout
	few := testcli.Parse[[]admin.PartitionOffsets](t, testcli.RequireOK(t, scheduler(t, append(args, "--read", "51", "-o", "json")...)))
	none := testcli.Parse[[]admin.PartitionOffsets](t, testcli.RequireOK(t, scheduler(t, append(args, "--read", "0", "-o", "json")...)))

	require.EqualValues(t, 100, all[0].Lag)
	require.Equal(t, admin.Counted{Read: 100, Pending: 50, Done: 50, All: true, NextDue: all[0].Counted.NextDue, LastDue: all[0].Counted.LastDue}, *all[0].Counted)
	require.Equal(t, due(100), all[0].Counted.NextDue.UnixMilli())
	require.Len(t, all[0].Lanes, 1)
	require.Equal(t, "slow", all[0].Lanes[0].Target)
	require.Contains(t, text, "orders-delay/0: slow lags behind, done up to ")
	require.True(t, strings.HasPrefix(text, "group g\n"), text)
	n, exact, known := few[0].Estimate()
	require.True(t, known)
	require.False(t, exact)
	require.InDelta(t, 50, n, 2)
	require.Nil(t, none[0].Counted)
}

func TestOffsetsCommandSaysIfNoSourceTopicExists(t *testing.T) {
	t.Parallel()

	r := testcli.RequireOK(t, scheduler(t, "offsets", "show", "--brokers", broker(t, "orders")))

	require.Contains(t, r.Stdout, "no topic matches a configured source")
}

// A commit during a conversion may use all its room, and drops nothing.
func TestOffsetsShowDoesNotTakeALongCommitForAnIncompleteOne(t *testing.T) {
	cfg := config.Default()
	p := admin.PartitionOffsets{Topic: "orders-delay", Progress: pending.Predicted, MetadataCharacters: cfg.Commit.MetadataLimit}
	var b strings.Builder
	require.NoError(t, printOffsets(&b, cfg, []admin.PartitionOffsets{p}, time.Now()))
	require.NotContains(t, b.String(), "sent again")
}
