package security

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/preflight"
)

// progressAccess starts without the ACLs of the progress topic, and then grants those that are printed.
func progressAccess(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, user)
	b.Revoke(w.progressAccesses(user)...)
	c := w.settings(logins)
	c.Targets.Allow, c.Commit.MetadataLimit, c.Commit.Interval = []string{w.target()}, offset.MinProgressLimit, 50*time.Millisecond
	operator := *c
	operator.Kafka.SASL.Username = "scheduler"
	grant := func(to string, o admin.AccessOptions) {
		rules, _, err := admin.Access(t.Context(), c, o)
		require.NoError(t, err)
		var all []testkafka.Access
		for _, r := range rules {
			a := access(t, r)
			a.User = to
			all = append(all, a)
		}
		b.Grant(all...)
	}

	found := progressFindings(t, c)
	require.Len(t, found, 1)
	require.Equal(t, preflight.Fail, found[preflight.IDProgress].Severity)
	_, err := admin.PlanTopics(t.Context(), c, admin.TopicsOptions{Topic: w.name})
	require.ErrorContains(t, err, c.ProgressTopic())
	require.ErrorContains(t, err, "grant CREATE")
	read := testkafka.Access{User: user, Topic: c.ProgressTopic(), Operation: kadm.OpRead}
	b.Grant(read)
	require.Contains(t, progressFindings(t, c)[preflight.IDProgress].Found, "CREATE on it is not allowed")

	b.Grant(w.progressAccesses(user)...)
	require.Contains(t, progressFindings(t, c)[preflight.IDProgress].Found, "a member creates it")
	b.Revoke(w.progressAccesses(user)...)

	due := w.scatter()
	p := w.run(c)
	p.unready("scheduler topics acls")
	grant(user, admin.AccessOptions{})
	p.ready()
	w.arrived(due)
	require.Eventually(t, func() bool {
		found = progressFindings(t, c)
		return found[preflight.IDProgressCommits].Severity == preflight.Pass && found[preflight.IDProgressMembers].Severity == preflight.Pass
	}, patience, 100*time.Millisecond)
	require.Equal(t, preflight.Pass, found[preflight.IDProgress].Severity)
	require.Equal(t, preflight.Pass, found[preflight.IDProgressSettings].Severity)
	p.end()

	grant("scheduler", admin.AccessOptions{Operator: true})
	require.Equal(t, preflight.Pass, progressFindings(t, &operator)[preflight.IDProgressCommits].Severity)
	b.Revoke(read)
	require.Contains(t, progressFindings(t, c)[preflight.IDProgressCommits].Found, "cannot be read")
}

// progressFindings runs check, and returns the worst finding of each check about progress.
func progressFindings(t *testing.T, c *config.Config) map[string]preflight.Finding {
	t.Helper()
	findings, err := admin.Check(t.Context(), c)
	require.NoError(t, err)
	found := map[string]preflight.Finding{}
	for _, f := range slices.Backward(findings) {
		if strings.HasPrefix(f.ID, "progress_") {
			found[f.ID] = f
		}
	}
	return found
}

// scatter writes more completed and pending records than a small commit can list, and returns how many are due.
func (w *world) scatter() (due int) {
	random := rand.New(rand.NewPCG(1, 2))
	var records []*kgo.Record
	for i := range 4000 {
		ms := "86400000"
		if i > 0 && random.IntN(2) == 0 {
			ms, due = "1", due+1
		}
		records = append(records, &kgo.Record{Topic: w.source(), Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte(w.target())}, {Key: "delay-ms", Value: []byte(ms)},
		}})
	}
	testkafka.Produce(w.t, w.broker, records...)
	return due
}
