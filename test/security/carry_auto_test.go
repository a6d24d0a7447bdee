package security

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/preflight"
)

// autoCarryAccess checks a default source that lacks one of the printed ACLs for carry. It must deliver, have the warnings of a
// source without carry, and be protected once the ACL is granted.
func autoCarryAccess(t *testing.T, b *testkafka.Cluster) {
	for operation, want := range map[kadm.ACLOperation]preflight.Severity{kadm.OpWrite: preflight.Warn, kadm.OpDescribeConfigs: preflight.Unknown} {
		t.Run("without "+operation.String(), func(t *testing.T) {
			w := &world{t: t, broker: b, name: testkafka.UniqueName(t), dir: t.TempDir()}
			b.CreateTopic(w.source(), 1, map[string]string{"retention.ms": strconv.FormatInt(carryRetention.Milliseconds(), 10)})
			b.CreateTopic(w.target(), 1, nil)
			b.CreateTopic(w.name+"-dlq", 1, nil)
			c := w.settings(logins)
			c.Targets.Allow = []string{w.target()}
			rules, _, err := admin.Access(t.Context(), c, admin.AccessOptions{})
			require.NoError(t, err)
			var printed []testkafka.Access
			for _, r := range withoutStatus(c, rules) {
				printed = append(printed, access(t, r))
			}
			i := slices.IndexFunc(printed, func(a testkafka.Access) bool { return isSource(a) && a.Operation == operation })
			b.Grant(slices.Concat(printed[:i], printed[i+1:])...)
			retention := func() preflight.Severity {
				findings, err := admin.Check(t.Context(), c)
				require.NoError(t, err)
				return findings[slices.IndexFunc(findings, func(f preflight.Finding) bool { return f.ID == preflight.IDRetention })].Severity
			}
			require.Empty(t, failed(t, c))
			require.Equal(t, want, retention())

			testkafka.Produce(t, b, &kgo.Record{Topic: w.source(), Timestamp: time.Now().Add(-carryRetention / 2), Headers: []kgo.RecordHeader{
				{Key: "target-topic", Value: []byte(w.target())}, {Key: "delay-ms", Value: []byte("7776000000")},
			}})
			p := w.run(c)
			if operation == kadm.OpWrite {
				require.Eventually(t, func() bool {
					return slices.ContainsFunc(p.health().Degraded, func(d kafkaio.Trouble) bool { return d.Reason == "retention" })
				}, patience, 50*time.Millisecond)
			}
			w.delivers(1)

			b.Grant(printed[i])
			copied := testkafka.ReadAll(t, b, w.source(), 4, patience)[3] // It follows the request for verdicts.
			require.Equal(t, "delay-carry", copied.Headers[len(copied.Headers)-1].Key)
			require.Eventually(t, func() bool { return len(p.health().Degraded) == 0 }, patience, 50*time.Millisecond)
			require.Equal(t, preflight.Pass, retention())
		})
	}
}
