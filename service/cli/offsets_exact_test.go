package cli

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/setup"
)

// commitWithProgress writes a commit for group "g" that refers to one record in the progress topic. The commit says that
// of 100 overdue records in orders-delay/0, the first is held and the others with even offsets were sent.
func commitWithProgress(t *testing.T, brokers string, rollbackHolds bool) {
	const limit = 4096
	cfg := config.Default()
	cfg.Kafka.Brokers, cfg.Group.ID = []string{brokers}, "g"
	log, err := setup.ProgressLog(cfg, setup.Cluster(cfg, zap.NewNop()), nil)
	require.NoError(t, err)
	defer log.Close()
	tracker, due := offset.New(offset.Options{TopicID: topicID(t, brokers, "orders-delay")}), time.Now().Add(-time.Hour).UnixMilli()
	tracker.SetHold(&offset.Hold{Below: 1, Due: due})
	tracker.Keep(0)
	var records []*kgo.Record
	for at := range int64(100) {
		records = append(records, &kgo.Record{Topic: "orders-delay", Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte("orders")}, {Key: "deliver-at", Value: fmt.Append(nil, due)},
		}})
		if at > 0 {
			tracker.Read(at, due, 7, false)
			tracker.Due(at, due)
		}
		if at > 0 && at%2 == 0 {
			tracker.Complete(at, due)
		}
	}
	require.NoError(t, client(t, brokers, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), records...).FirstErr())
	j := tracker.Journal()
	j.NextWrite(limit, due, time.Hour)
	tracker.Postpone(rollbackHolds)
	w := j.WriteNow(limit, due)
	require.NoError(t, w.Run(t.Context(), log, "orders-delay", 0))
	j.Finish(w)
	e, _ := j.Encode(limit, nil, due)
	commit(t, brokers, "g", kadm.Offset{Topic: "orders-delay", At: e.Offset, Metadata: e.Metadata})
}

func TestOffsetsCommandReadsProgressTopic(t *testing.T) {
	t.Parallel()
	for _, rollbackHolds := range []bool{false, true} {
		brokers := broker(t, "orders-delay", "__g-progress")
		commitWithProgress(t, brokers, rollbackHolds)

		for _, read := range []string{"0", "10", "1000"} {
			r := scheduler(t, "offsets", "show", "--brokers", brokers, "--group-id", "g", "--read", read, "-o", "json")
			p := testcli.Parse[[]admin.PartitionOffsets](t, testcli.RequireOK(t, r))[0]
			require.Equal(t, []any{"exact", 1, rollbackHolds, ""}, []any{p.Progress, p.ProgressRecords, p.RollbackHolds, p.Problem})
			require.NotNil(t, p.Horizon)
			require.Zero(t, p.PendingExceptions)
			require.EqualValues(t, 1, p.Held.Below)
			n, exact, _ := p.Estimate()
			require.Equal(t, []any{int64(51), true}, []any{n, exact})
		}
		text := testcli.RequireOK(t, scheduler(t, "offsets", "show", "--brokers", brokers, "--group-id", "g")).Stdout
		require.Contains(t, text, "exact, 1 record")
		if rollbackHolds {
			require.Contains(t, text, "orders-delay/0: losing the progress topic would hold")
		} else {
			require.NotContains(t, text, "rollback")
		}
	}
}

func TestCommandsSayProgressIsUnknownIfItsTopicIsDeleted(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders-delay", "__g-progress")
	commitWithProgress(t, brokers, true)
	_, err := kadm.NewClient(client(t, brokers)).DeleteTopic(t.Context(), "__g-progress")
	require.NoError(t, err)
	run := func(args ...string) testcli.Result {
		return scheduler(t, append(args, "--brokers", brokers, "--group-id", "g")...)
	}

	shown := testcli.RequireOK(t, run("offsets", "show")).Stdout
	require.Regexp(t, `orders-delay/0 +0 +100 +100 +\? +\?`, shown)
	require.Contains(t, shown, "orders-delay/0: it is unknown which records were sent: ")
	require.Contains(t, shown, "orders-delay/0: offsets 0 to 0 are held")
	require.Contains(t, testcli.RequireOK(t, run("pending", "stats")).Stdout, "1 pending: 0 named, 1 overdue, 1 held\n99 unknown")
	refused := run("pending", "cancel", "--all", "--yes")
	require.Equal(t, command.ExitFailure, refused.Code)
	require.Contains(t, refused.Stderr, "nothing was changed")
	decided := testcli.Parse[[]admin.HeldPartition](t, testcli.RequireOK(t, run("offsets", "accept", "--overdue", "drop", "--by", "ann", "--reason", "sent before", "--yes", "--wait", "0", "-o", "json")))
	require.Len(t, decided, 1)
	require.EqualValues(t, 1, decided[0].Below, "the hold for old releases is not the one to decide")
	require.Regexp(t, `below offset 1 is to drop all, by ann at .*: sent before`, testcli.RequireOK(t, run("offsets", "show")).Stdout)
}
