package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
)

// holdOverdue writes n records that were due an hour ago, and a commit of the group g that holds them.
func holdOverdue(t *testing.T, brokers string, n int64) {
	due := time.Now().Add(-time.Hour).UnixMilli()
	producer := client(t, brokers, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for range n {
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders-delay", Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte("orders")}, {Key: "deliver-at", Value: fmt.Append(nil, due)},
		}}).FirstErr())
	}
	tracker := offset.New(offset.Options{TopicID: topicID(t, brokers, "orders-delay"), Nonce: 1})
	tracker.SetHold(&offset.Hold{Below: n, Due: due})
	e := testcommit.Exact(t, tracker)
	commit(t, brokers, "g", kadm.Offset{Topic: "orders-delay", At: e.Offset, Metadata: e.Metadata})
}

func TestAcceptSinceRefusesToDropRecordsThatMayHaveWaited(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limit   string
		changes []string
		refusal string
	}{
		"pause":                   {limit: "{topics: [other], rate: 1/h}", changes: []string{"pause", "resume"}, refusal: "drops 3 records for orders that may have waited for its pause"},
		"limit":                   {limit: "{topics: [orders], rate: 1/h}", refusal: "drops 2 records for orders that its rate limit cannot have let through"},
		"limit that kept up":      {limit: "{topics: [orders], rate: 1000/s}"},
		"limit of another target": {limit: "{topics: [other], rate: 1/h}"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			brokers := broker(t, "orders", "orders-delay")
			holdOverdue(t, brokers, 3)
			file := filepath.Join(t.TempDir(), "scheduler.yaml")
			require.NoError(t, os.WriteFile(file, []byte("targets: {limits: ["+c.limit+"]}"), 0o600))
			run := func(args ...string) testcli.Result {
				return scheduler(t, append(args, "-c", file, "--brokers", brokers, "--group-id", "g")...)
			}
			accept := func(args ...string) testcli.Result {
				return run(append([]string{"offsets", "accept", "--yes", "--wait", "0"}, args...)...)
			}
			decision := func() *admin.Decision {
				return testcli.Parse[[]admin.PartitionOffsets](t, testcli.RequireOK(t, run("offsets", "show", "-o", "json")))[0].Decision
			}
			for _, change := range c.changes {
				testcli.RequireOK(t, run("targets", change, "orders"))
			}

			if c.refusal == "" {
				testcli.RequireOK(t, accept("--since", "30m"))
				require.NotNil(t, decision())
				return
			}
			refused := accept("--since", "30m")
			require.Equal(t, command.ExitFailure, refused.Code)
			require.Contains(t, refused.Stderr, c.refusal)
			require.Contains(t, testcli.RequireOK(t, accept("--since", "30m", "--dry-run")).Stderr, c.refusal)
			require.Nil(t, decision())
			testcli.RequireOK(t, accept("--since", "30m", "--force"))
			require.NotNil(t, decision())
			testcli.RequireOK(t, accept("--since", "2h"))
		})
	}
}
