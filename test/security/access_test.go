package security

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/stage"
)

// least is a fixture with a business topic, its related topics, and the minimal ACLs printed for them.
type least struct {
	*world
	granted []testkafka.Access
	rounds  int
}

const redelivered = "billing" // the consumer group that receives the retries

func newLeast(t *testing.T, b *testkafka.Cluster) (l *least, c *config.Config) {
	t.Helper()
	l = &least{world: &world{t: t, broker: b, name: testkafka.UniqueName(t), dir: t.TempDir()}}
	c = l.settings(logins)
	c.Sources = config.Default().Sources
	c.Sources[0].Topics, c.Sources[1].Topics = []string{l.source()}, []string{l.name + "-retry"}
	c.Targets.Allow = []string{l.target(), l.redelivery()}
	for _, topic := range append(l.ends(), l.source(), l.name+"-retry") {
		b.CreateTopic(topic, 1, testkafka.LogAppendTime())
	}
	rules, notes, err := admin.Access(t.Context(), c, admin.AccessOptions{Topics: []string{l.name}, Groups: []string{redelivered}})
	require.NoError(t, err)
	require.Empty(t, notes)
	for _, r := range withoutStatus(c, rules) {
		l.granted = append(l.granted, access(t, r))
	}
	return l, c
}

// withoutStatus leaves out the rules for the status topic, which delivery does not depend on.
func withoutStatus(c *config.Config, rules []preflight.AccessRule) []preflight.AccessRule {
	return slices.DeleteFunc(rules, func(r preflight.AccessRule) bool { return r.Name == c.StatusTopic() })
}

// access converts a printed rule to an ACL for the test broker.
func access(t *testing.T, r preflight.AccessRule) testkafka.Access {
	t.Helper()
	a := testkafka.Access{User: user, Prefixed: r.Pattern == "prefixed"}
	switch r.Type {
	case "topic":
		a.Topic = r.Name
	case "group":
		a.Group = r.Name
	case "cluster":
		a.Cluster = true
	case "transactional-id":
		a.TransactionalID = r.Name
	default:
		require.Fail(t, "no such resource", "%+v", r)
	}
	switch r.Operation {
	case "Read":
		a.Operation = kadm.OpRead
	case "Write":
		a.Operation = kadm.OpWrite
	case "Create":
		a.Operation = kadm.OpCreate
	case "Describe":
		a.Operation = kadm.OpDescribe
	case "DescribeConfigs":
		a.Operation = kadm.OpDescribeConfigs
	default:
		require.Fail(t, "no such operation", "%+v", r)
	}
	return a
}

func (l *least) redelivery() string { return l.name + "-" + redelivered + "-redelivery" }

// ends returns the topics that the scheduler writes to: the target, the redelivery topic and the DLQ.
func (l *least) ends() []string { return []string{l.target(), l.redelivery(), l.name + "-dlq"} }

// round writes three source records: one for the target, one for the redelivery topic and one for the DLQ.
func (l *least) round() {
	l.t.Helper()
	header := func(key, value string) kgo.RecordHeader { return kgo.RecordHeader{Key: key, Value: []byte(value)} }
	l.rounds++
	testkafka.Produce(l.t, l.broker,
		&kgo.Record{Topic: l.source(), Headers: []kgo.RecordHeader{header("target-topic", l.target()), header("delay-ms", "1")}},
		&kgo.Record{Topic: l.source(), Headers: []kgo.RecordHeader{header("target-topic", l.target()), header("delay-ms", "soon")}},
		&kgo.Record{Topic: l.name + "-retry", Headers: []kgo.RecordHeader{
			header("original-topic", l.name), header("target-group", redelivered), header("delay-ms", "1"), header("retry-count", "1"),
		}},
	)
}

func (l *least) arrivedEverywhere() {
	l.t.Helper()
	for _, topic := range l.ends() {
		require.Len(l.t, testkafka.ReadAll(l.t, l.broker, topic, l.rounds, patience), l.rounds, topic)
	}
}

// printedAccess checks that the printed ACLs are enough, and that each is needed: without it, delivery
// stalls and `scheduler check` reports it.
func printedAccess(t *testing.T, b *testkafka.Cluster) {
	l, c := newLeast(t, b)
	require.Len(t, l.granted, 16)
	b.Grant(l.progressAccesses(user)...)
	l.granted = slices.DeleteFunc(l.granted, func(a testkafka.Access) bool { // Other tests check these.
		forCarry := (a.Topic == l.source() || a.Topic == l.name+"-retry") && a.Operation != kadm.OpRead
		readsTarget := slices.Contains(l.ends(), a.Topic) && a.Operation == kadm.OpRead
		return forCarry || readsTarget || a.Topic == c.ProgressTopic()
	})
	require.Len(t, l.granted, 6)
	b.Grant(l.granted...)
	l.round()
	p := l.run(c)
	l.arrivedEverywhere()
	p.end()
	for _, a := range l.granted {
		t.Run("without "+strings.TrimPrefix(a.String(), user+" "), func(t *testing.T) {
			own, of := *l, *l.world
			own.world, of.t = &of, t
			defer func() { l.rounds = own.rounds }()
			b.Revoke(a)
			own.round()
			p := own.run(c)
			require.Eventually(t, func() bool { return p.stands(a) }, patience, 50*time.Millisecond)
			require.True(t, said(t, c, a), "check does not name it")
			b.Grant(a)
			own.arrivedEverywhere()
			p.end()
		})
	}
	knowsAll(t, b, l, c)
	knowsLag(t, b, l, c)
	knowsTime(t, b, l, c)
	findsOtherGroup(t, b, l, c)
}

// findsOtherGroup checks that the one ACL printed for it reveals another scheduler group, and that the others do not.
func findsOtherGroup(t *testing.T, b *testkafka.Cluster, l *least, c *config.Config) {
	other := l.name + "-second"
	var commits kadm.Offsets
	commits.Add(kadm.Offset{Topic: l.source(), LeaderEpoch: -1, Metadata: testcommit.Empty(offset.Options{Fingerprint: 7})})
	require.NoError(t, testkafka.Admin(t, b).CommitAllOffsets(t.Context(), other, commits))
	client, err := setup.Admin(c)
	require.NoError(t, err)
	defer client.Close()
	found := func() []group.SchedulerGroup {
		search, err := client.SearchSchedulers(t.Context(), c.Group.ID, map[string][]int32{l.source(): {0}})
		require.NoError(t, err)
		return search.Groups
	}
	require.Empty(t, found())
	a := access(t, preflight.OtherGroupsRule())
	b.Grant(a)
	defer b.Revoke(a)
	require.Equal(t, []group.SchedulerGroup{{ID: other, Topics: map[string][]int32{l.source(): {0}}}}, found())
}

// knowsAll checks that `scheduler check` reports nothing as unknown once the ACLs printed with --checks are granted.
func knowsAll(t *testing.T, b *testkafka.Cluster, l *least, c *config.Config) {
	rules, _, err := admin.Access(t.Context(), c, admin.AccessOptions{Topics: []string{l.name}, Groups: []string{redelivered}, Checks: true, OtherGroups: true})
	require.NoError(t, err)
	for _, r := range rules {
		if a := access(t, r); a.Operation == kadm.OpDescribeConfigs {
			b.Grant(a)
			t.Cleanup(func() { b.Revoke(a) })
		}
	}
	var commits kadm.Offsets
	commits.Add(kadm.Offset{Topic: l.source(), LeaderEpoch: -1})
	require.NoError(t, testkafka.Admin(t, b).CommitAllOffsets(t.Context(), l.name+"-hidden", commits))
	for _, r := range rules {
		if a := access(t, r); a.Operation == kadm.OpDescribe && (a.Cluster || a.Group == "*") {
			findings, err := admin.Check(t.Context(), c)
			require.NoError(t, err)
			require.True(t, slices.ContainsFunc(findings, func(f preflight.Finding) bool {
				return f.ID == preflight.IDOtherGroup && f.Severity == preflight.Unknown
			}), "without %s, other groups are unknown", a)
			b.Grant(a)
			defer b.Revoke(a)
		}
	}
	l.round() // gives the check a fresh broker timestamp
	findings, err := admin.Check(t.Context(), c)
	require.NoError(t, err)
	for _, f := range findings {
		require.Contains(t, []preflight.Severity{preflight.Pass, preflight.Warn}, f.Severity, "%+v", f)
	}
}

// knowsLag checks that `scheduler stages` shows a group's lag with the printed ACL, and reports it as
// unknown without.
func knowsLag(t *testing.T, b *testkafka.Cluster, l *least, c *config.Config) {
	var read kadm.Offsets
	read.Add(kadm.Offset{Topic: l.redelivery(), At: 1, LeaderEpoch: -1})
	require.NoError(t, testkafka.Admin(t, b).CommitAllOffsets(t.Context(), redelivered, read))
	stageOf := func(topic string) stage.Stage {
		all, err := admin.ReadStages(t.Context(), c, admin.StagesOptions{Read: 1000})
		require.NoError(t, err)
		i := slices.IndexFunc(all, func(s stage.Stage) bool { return s.Topic == topic })
		require.GreaterOrEqual(t, i, 0, topic)
		return all[i]
	}
	behind := stageOf(l.redelivery())
	require.Nil(t, behind.Waiting)
	require.Contains(t, behind.Unknown, "not authorized (")
	rules, _, err := admin.Access(t.Context(), c, admin.AccessOptions{Topics: []string{l.name}, Groups: []string{redelivered}, Checks: true})
	require.NoError(t, err)
	for _, r := range rules {
		if a := access(t, r); a.Operation == kadm.OpDescribe {
			b.Grant(a)
			defer b.Revoke(a)
		}
	}
	behind = stageOf(l.redelivery())
	require.Equal(t, []stage.GroupLag{{Group: redelivered, Waiting: *behind.EndOffset - 1}}, behind.Groups)
	dead := stageOf(l.name + "-dlq")
	require.Positive(t, *dead.Waiting)
	require.Contains(t, dead.Unknown, "its records cannot be read", "the scheduler may only write there")
	require.NotNil(t, stageOf(l.name+"-retry").Waiting)
}

// knowsTime checks that the printed ACLs allow reading the brokers' clock.
func knowsTime(t *testing.T, b *testkafka.Cluster, l *least, c *config.Config) {
	login := connection.SecurityOptions{
		TLS: true, CAFile: c.Kafka.TLS.CAFile,
		Mechanism: c.Kafka.SASL.Mechanism, Username: c.Kafka.SASL.Username, PasswordFile: c.Kafka.SASL.PasswordFile,
	}
	w, err := kafkaadmin.NewBrokerClock(connection.Options{Brokers: c.Kafka.Brokers, Security: connection.NewSecurity(login, zap.NewNop())}, c.Group.ID)
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Stamped(t.Context())
	require.ErrorIs(t, err, connection.ErrForbidden)
	rules, _, err := admin.Access(t.Context(), c, admin.AccessOptions{Topics: []string{l.name}, Checks: true})
	require.NoError(t, err)
	for _, r := range rules {
		if a := access(t, r); a.Operation == kadm.OpDescribe {
			b.Grant(a)
			defer b.Revoke(a)
		}
	}
	_, err = w.Stamped(t.Context())
	require.NoError(t, err)
}

// stands reports whether the process's health or status shows the effect of the missing ACL a.
func (p *process) stands(a testkafka.Access) bool {
	h := p.health()
	if a.Group != "" {
		return !h.Ready && strings.Contains(h.Why, "group.id")
	}
	if a.Operation == kadm.OpRead {
		// A source topic that the user may not describe looks missing, so only the other source is assigned.
		claimed := map[string]bool{}
		for _, st := range p.Status().Partitions {
			claimed[st.Topic] = true
		}
		return h.Ready && len(claimed) == 1 && !claimed[a.Topic]
	}
	for _, d := range h.Degraded {
		if d.Reason != "preflight" && strings.Contains(d.Subject+" "+d.Detail, a.Topic) && strings.Contains(d.Detail, "authoriz") {
			return h.Ready
		}
	}
	return false
}

// said reports whether `scheduler check` has a warning or failure that names the ACL's resource.
func said(t *testing.T, c *config.Config, a testkafka.Access) bool {
	t.Helper()
	findings, err := admin.Check(t.Context(), c)
	require.NoError(t, err)
	for _, f := range findings {
		if (f.Severity == preflight.Fail || f.Severity == preflight.Warn) && f.ID != preflight.IDReplication &&
			strings.Contains(f.Subject+" "+f.Found, a.Topic+a.Group) {
			return true
		}
	}
	return false
}
