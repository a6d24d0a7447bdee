package security

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/preflight"
)

// carryRetention is a topic retention at which a refused copy is retried after 15 s, and the test has 4 minutes before
// carry is reported as behind.
const carryRetention = 16 * time.Minute

// deliveryAccess checks that the ACLs printed for exactly-once and carry are enough. While one of them is
// missing, the scheduler must report it and lose no record.
func deliveryAccess(t *testing.T, b *testkafka.Cluster) {
	for name, missing := range map[string]struct {
		is     func(testkafka.Access) bool
		detail string // expected in the health detail and in the check's finding
	}{
		"Write on the transactional ids": {func(a testkafka.Access) bool { return a.TransactionalID != "" }, "transactional"},
		"Write on the source":            {func(a testkafka.Access) bool { return isSource(a) && a.Operation == kadm.OpWrite }, "write"},
		"DescribeConfigs on the source":  {func(a testkafka.Access) bool { return isSource(a) && a.Operation == kadm.OpDescribeConfigs }, "retention.ms"},
	} {
		t.Run("without "+name, func(t *testing.T) {
			w, c, printed := newCarrying(t, b)
			i := slices.IndexFunc(printed, missing.is)
			b.Grant(slices.Concat(printed[:i], printed[i+1:])...)
			// Half of the retention is over for this record, so it is carried at once.
			old := time.Now().Add(-carryRetention / 2)
			testkafka.Produce(t, b, &kgo.Record{Topic: w.source(), Timestamp: old, Headers: []kgo.RecordHeader{
				{Key: "target-topic", Value: []byte(w.target())}, {Key: "delay-ms", Value: []byte("7776000000")},
			}})
			w.ask(1)
			p := w.run(c)
			says := func(text string) bool { return strings.Contains(strings.ToLower(text), missing.detail) }
			require.Eventually(t, func() bool {
				h := p.health()
				if printed[i].TransactionalID != "" {
					return !h.Ready && says(h.Why) && strings.Contains(h.Why, c.TransactionalIDPrefix())
				}
				return h.Ready && slices.ContainsFunc(h.Degraded, func(d kafkaio.Trouble) bool { return d.Reason == "carry" && says(d.Detail) })
			}, patience, 50*time.Millisecond)
			t.Logf("health: %+v", p.health())
			failures := failed(t, c)
			require.Len(t, failures, 1)
			require.True(t, says(failures[0].Subject+failures[0].Found), "%+v", failures[0])
			if printed[i].TransactionalID != "" {
				ends, err := testkafka.Admin(t, b).ListEndOffsets(t.Context(), w.target())
				require.NoError(t, err)
				require.Zero(t, ends[w.target()][0].Offset, "nothing is sent outside a transaction")
			}

			b.Grant(printed[i])
			copied := testkafka.ReadAll(t, b, w.source(), 3, patience)[2]
			require.Equal(t, "delay-carry", copied.Headers[len(copied.Headers)-1].Key)
			require.Empty(t, failed(t, c))
			w.ask(1) // Delivery must go on: `scheduler check` must not have fenced the member.
			require.Len(t, testkafka.ReadOn(t, b, w.target(), 2, patience, 300*time.Millisecond, kgo.FetchIsolationLevel(kgo.ReadCommitted())), 2)
			require.Eventually(t, func() bool { return len(p.health().Degraded) == 0 }, patience, 50*time.Millisecond)
			require.Equal(t, 1, p.Status().Partitions[0].Pending)
		})
	}
}

func isSource(a testkafka.Access) bool { return strings.HasSuffix(a.Topic, "-delay") }

// newCarrying returns a fixture with exactly-once and carry, and the ACLs printed for it.
func newCarrying(t *testing.T, b *testkafka.Cluster) (w *world, c *config.Config, printed []testkafka.Access) {
	t.Helper()
	w = &world{t: t, broker: b, name: testkafka.UniqueName(t), dir: t.TempDir()}
	b.CreateTopic(w.source(), 1, map[string]string{"retention.ms": strconv.FormatInt(carryRetention.Milliseconds(), 10)})
	b.CreateTopic(w.target(), 1, nil)
	b.CreateTopic(w.name+"-dlq", 1, nil)
	c = w.settings(logins)
	c.Delivery, c.Sources[0].Carry, c.Targets.Allow = "exactly-once", "true", []string{w.target()}
	rules, notes, err := admin.Access(t.Context(), c, admin.AccessOptions{})
	require.NoError(t, err)
	require.Empty(t, notes)
	for _, r := range withoutStatus(c, rules) {
		printed = append(printed, access(t, r))
	}
	require.Subset(t, printed, w.accesses(user))
	require.Len(t, printed, len(w.accesses(user))+7, "Read on the target, and DescribeConfigs on the two written topics, are not needed here")
	return w, c, printed
}

func failed(t *testing.T, c *config.Config) []preflight.Finding {
	t.Helper()
	findings, err := admin.Check(t.Context(), c)
	require.NoError(t, err)
	return slices.DeleteFunc(findings, func(f preflight.Finding) bool { return f.Severity != preflight.Fail })
}
