package tutorial

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// TestReadmeRunsAsPrintedBesideAnotherTeam follows the README on a shared cluster, changing only the broker's address.
func TestReadmeRunsAsPrintedBesideAnotherTeam(t *testing.T) {
	t.Parallel()
	const group = "orders-scheduler"
	b := testkafka.Start(t, testkafka.WithProperty("auto.create.topics.enable", "false"))
	for _, topic := range []string{"orders", "mail", "mail-retry", "mail-dlq"} {
		b.CreateTopic(topic, 1, nil)
	}
	// The other team retries by its own means. A scheduler that claimed its topic would send this record again.
	testkafka.Produce(t, b, &kgo.Record{Topic: "mail-retry", Key: []byte("mail-1"), Timestamp: time.Now().Add(-time.Minute)})
	f := newFollower(t, b)
	f.linkScheduler()

	f.followReadme(readmeSteps(t))
	delivered := testkafka.ReadExactly(t, b, "orders", 2)
	f.interrupt("bin/scheduler")

	ends, err := testkafka.Admin(t, b).ListEndOffsets(t.Context(), "mail", "mail-dlq")
	require.NoError(t, err)
	require.Len(t, ends, 2)
	for topic, partitions := range ends {
		require.Zero(t, partitions[0].Offset, "records in %s", topic)
	}
	require.Empty(t, testkafka.Committed(t, b, group, "mail-retry"))

	// The commit can pass the record that is due in 30 minutes only if it was cancelled.
	source := testkafka.ReadExactly(t, b, "orders-delay", 4)
	require.EqualValues(t, len(source), testkafka.Committed(t, b, group, "orders-delay")[0].Offset)

	require.Equal(t, "sub-4711", string(delivered[1].Key))
	delayed := delivered[0]
	require.Equal(t, "order-1", string(delayed.Key))
	require.GreaterOrEqual(t, delayed.Timestamp.Sub(source[0].Timestamp), 5*time.Second)

	require.Equal(t, "order-4", string(testkafka.ReadExactly(t, b, "orders-dlq", 1)[0].Key))
	requireRetryAndReplay(t, b, "billing")
}

// requireRetryAndReplay checks that a group got the README's retry and its replay, and nothing else.
func requireRetryAndReplay(t *testing.T, b *testkafka.Cluster, group string) {
	t.Helper()
	topic := "orders-" + group + "-redelivery"
	var keys []string
	for _, r := range testkafka.ReadAll(t, b, topic, 2, patience) {
		keys = append(keys, string(r.Key))
	}
	require.ElementsMatch(t, []string{"order-3", "order-4"}, keys)
	ends, err := testkafka.Admin(t, b).ListEndOffsets(t.Context(), topic)
	require.NoError(t, err)
	var offsets int64
	for _, end := range ends[topic] {
		offsets += end.Offset
	}
	require.EqualValues(t, 2, offsets, "the two records, and no transaction's marker")
}

// followReadme gives the DLQ service a free port, and stops it at the end.
func (f *follower) followReadme(steps string) {
	f.t.Helper()
	listen, err := port.Free()
	require.NoError(f.t, err)
	f.followText(strings.ReplaceAll(steps, "127.0.0.1:8081", listen))
	f.interrupt("bin/scheduler dlq")
}

func readmeSteps(t *testing.T) string {
	t.Helper()
	_, section, found := strings.Cut(readPage(t, "README.md"), "\n## Run it on your cluster\n")
	require.True(t, found)
	section, _, _ = strings.Cut(section, "\n## ")
	return section
}

// linkScheduler provides bin/scheduler, as "make build" does.
func (f *follower) linkScheduler() {
	f.t.Helper()
	bin := filepath.Join(f.dir, "bin")
	require.NoError(f.t, os.Mkdir(bin, 0o700))
	require.NoError(f.t, os.Symlink(testproc.Scheduler(f.t), filepath.Join(bin, "scheduler")))
}
