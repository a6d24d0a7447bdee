package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin/provision"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/preflight"
)

const (
	namedSources = "group: {id: g}\nsources: [{topics: [orders-delay]}, {topics: [orders-retry], retry: {}}]\n"
	withoutCarry = "group: {id: g}\nsources: [{topics: [orders-delay], carry: false}, {topics: [orders-retry], retry: {}, carry: false}]\n"
	allFeatures  = `group: {id: g}
delivery: exactly-once
dead_letters: {enabled: true}
schedules: {topics: ["*-schedule"]}
sources: [{topics: ["*-delay"], carry: true}, {topics: ["*-retry"], retry: {}}, {topics: ["*.retry.30s"], delay: 30s, retry: {}}]
`
)

// topicsCommand runs a topics command, by default without a cluster.
func topicsCommand(t *testing.T, yaml, name, flags string, more ...string) testcli.Result {
	t.Helper()
	return scheduler(t, slices.Concat([]string{"topics", name, "-c", testcli.File(t, "scheduler.yaml", yaml), "--brokers=127.0.0.1:1"}, strings.Fields(flags), more)...)
}

type exportedList provision.List

func exportList(t *testing.T, yaml, flags string) exportedList {
	t.Helper()
	return testcli.Parse[exportedList](t, testcli.RequireOK(t, topicsCommand(t, yaml, "export", "--format json --partitions 3 "+flags)))
}

// who returns the roles that have an ACL, with a question mark if it is optional.
func (l exportedList) who(acl string) string {
	var roles []string
	for _, p := range l.Principals {
		for _, a := range p.ACLs {
			if a.Operation+" "+a.Type+" "+a.Name != acl {
				continue
			}
			role := strings.Join(p.Roles, "+")
			if a.Optional {
				role += "?"
			}
			roles = append(roles, role)
		}
	}
	return strings.Join(roles, " ")
}

func TestExportDefinesPlannedTopicsExceptBusinessTopic(t *testing.T) {
	t.Parallel()
	const flags = "--topic orders --partitions 3 --replication 1 --consumer-group billing --ladder 30s --max-delay 7d --pause"
	plan := testcli.Parse[preflight.TopicPlan](t, testcli.RequireOK(t, topicsCommand(t, allFeatures, "plan", flags+" -o json --brokers "+broker(t))))
	var want []provision.Topic
	for _, p := range plan.Topics[1:] {
		want = append(want, provision.Topic{Name: p.Name, Role: p.Role, Partitions: p.Partitions, Replication: p.Replication, Configs: p.Configs})
	}
	require.Len(t, want, 9)
	require.Equal(t, want, exportList(t, allFeatures, flags).Topics)
}

func TestExportHasAllPrintedACLsExceptCreate(t *testing.T) {
	t.Parallel()
	const flags = "--topic orders --consumer-group billing --ladder 30s --before-3.0 --principal User:a -o json "
	list := exportList(t, allFeatures, flags)
	for role, more := range map[int]string{0: "--checks --changes", 2: "--operator"} {
		for _, rule := range testcli.Parse[[]ruleOutput](t, testcli.RequireOK(t, topicsCommand(t, allFeatures, "acls", flags+more))) {
			has := slices.ContainsFunc(list.Principals[role].ACLs, func(a provision.ACL) bool {
				return a.Implies(provision.ACL{AccessRule: rule.AccessRule, Optional: true})
			})
			require.Equal(t, rule.Operation != "Create", has, rule)
		}
	}
}

func TestExportGrantsEachACLOnlyToRolesThatNeedIt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ flags, acl, who string }{
		{"", "Write topic orders-delay", "scheduler dlq operator application"},
		{"--changes=false", "Write topic orders-delay", "scheduler dlq operator application"},
		{"--changes=false --checks=false", "Read group g-accepted", "operator"},
		{"--changes=false --checks=false", "Describe group g-accepted", "scheduler dlq"},
		{"", "Read group g", "scheduler"},
		{"", "Write topic __g-progress", "scheduler"},
		{"", "Write topic __g-status", "scheduler dlq"},
		{"", "Write topic __g-targets", "scheduler dlq operator"},
		{"--pause=false", "Write topic __g-targets", ""},
		{"--pause=false", "Write topic ", ""},
		{"", "Write transactional-id g-forward-", ""},
		{"--set delivery=exactly-once", "Write transactional-id g-forward-", "scheduler"},
		{"", "Describe group *", "scheduler dlq? operator?"},
		{"--checks=false", "Describe group *", "scheduler"},
		{"--checks=false", "Describe cluster kafka-cluster", ""},
		{"--other-groups=false", "Describe group *", ""},
		{"--checks=false", "Read topic orders", "scheduler dlq operator application"},
		{"--checks=false --set delivery=exactly-once", "Read topic orders", "scheduler dlq operator application"},
		{"--set delivery=exactly-once --set forward.partitioner=crc32", "Read topic orders", "scheduler? dlq operator application"},
		{"--set targets.allow=mail-*", "Read topic mail-", "scheduler dlq operator"},
		{"--all-targets", "Read topic orders", "scheduler dlq operator application"},
		{"--all-targets", "Read topic *", ""},
		{"", "Write topic *", ""},
		{"--set dead_letters.topics=*", "Read topic *", ""},
		{"--set dead_letters.topics=a-dlt", "Read topic a-dlt", "dlq operator"},
		{"--all-targets", "Write topic *", "scheduler dlq operator"},
		{"--set targets.allow=mail-*", "Write topic mail-", "scheduler dlq operator"},
		{"--set targets.allow=a,b --set targets.deny=b", "Write topic b", ""},
		{"--consumer-group billing", "Read group billing", "application"},
		{"--dlq-principal User:g --app-principal none", "Write topic orders", "scheduler+dlq operator"},
	} {
		require.Equal(t, c.who, exportList(t, namedSources, c.flags).who(c.acl), "%s with %s", c.acl, c.flags)
	}
	for flags, who := range map[string]string{
		"--changes=false": "dlq operator application",
		"--changes=false --set dead_letters.enabled=true": "scheduler dlq operator application",
	} {
		require.Equal(t, who, exportList(t, withoutCarry, flags).who("Write topic orders-delay"), flags)
	}
}

func TestWriteOnEveryTopicComesWithANoteInsteadOfRead(t *testing.T) {
	t.Parallel()
	const note = "Read is never granted on every topic, so grant it on each further target: without it, a crash repeats"
	require.Contains(t, strings.Join(exportList(t, namedSources, "--all-targets").Notes, "\n"), note)
	require.NotContains(t, strings.Join(exportList(t, namedSources, "").Notes, "\n"), note)
	printed := testcli.RequireOK(t, topicsCommand(t, namedSources, "acls", "--principal User:a")).Stdout
	require.Contains(t, printed, note)
	require.NotContains(t, printed, "--operation Read --topic '*'")
}

func TestExportCoversSeveralBusinessTopics(t *testing.T) {
	t.Parallel()
	list := exportList(t, `group: {id: g}
sources:
  - {topics: [jobs-delay], max_delay: 1d, dead_letter_topic: dead, targets: {allow: [mail]}}
  - {topics: [timers], max_delay: 3d, dead_letter_topic: dead}
  - {topics: ["*-retry", "*.retry.1h"], retry: {}}
`, "--topic a --topic b --consumer-group a:billing --pause=false --max-message-bytes 5000000")
	configs := map[string]map[string]string{}
	var names []string
	for _, topic := range list.Topics {
		names = append(names, topic.Name)
		configs[topic.Name] = topic.Configs
		require.EqualValues(t, 3, topic.Replication)
	}
	require.ElementsMatch(t, strings.Fields("a-retry a-dlq a-billing-redelivery b-retry b-dlq jobs-delay jobs-retry jobs-dlq timers dead __g-progress __g-status"), names)
	require.Equal(t, "5065536", configs["timers"]["max.message.bytes"])
	require.Contains(t, list.Notes, "no exported topic matches the source *.retry.1h: add its topics with --topic or --ladder")
}

func TestExportGivesSharedDeadLetterTopicLongestRetention(t *testing.T) {
	t.Parallel()
	list := exportList(t, `targets: {allow: [mail]}
sources:
  - {topics: [a-delay, c-delay], max_delay: 1d, dead_letter_topic: dead}
  - {topics: [b-delay], max_delay: 3d, dead_letter_topic: dead}
`, "")
	require.Equal(t, "dead", list.Topics[1].Name)
	require.Equal(t, "20d", readableRetention(list.Topics[1].Configs[retentionSetting]))
	require.Empty(t, list.who("Write topic a"), "it is not an allowed target")
}

func TestExportRejectsBadInputAndPrintsNothing(t *testing.T) {
	t.Parallel()
	refuses := func(want string, r testcli.Result) {
		t.Helper()
		require.Equal(t, command.ExitUsage, r.Code, want)
		require.Contains(t, r.Stderr, want)
		require.Empty(t, r.Stdout)
	}
	refuses("give --partitions", topicsCommand(t, namedSources, "export", ""))
	refuses("with --topic", topicsCommand(t, allFeatures, "export", "--partitions 1"))
	refuses("not a valid topic name", topicsCommand(t, allFeatures, "export", "--partitions 1 --topic $(x)"))
	refuses("not a valid topic name", topicsCommand(t, allFeatures, "export", "--partitions 1 --topic *"))
	for _, c := range [][]string{
		{"must be one of sh", "--format=xml"},
		{"must name a business topic", "--partitions=order-delay=2"},
		{"must be N or TOPIC=N", "--partitions=orders=0"},
		{"must be N or TOPIC=N", "--partitions==2"},
		{"two counts", "--partitions=orders=2,orders=3"},
		{"must have 1", "--partitions=__g-targets=2"},
		{"at least 1", "--replication=0"},
		{"must be from 1", "--max-message-bytes=-1"},
		{"no source of the configuration belongs", "--topic=other"},
		{"name its business topic", "--topic=orders-delay"},
		{"must be one of orders", "--consumer-group=other:billing"},
		{"cannot have retries", "--consumer-group=a/b"},
		{"the scheduler's own", "--consumer-group=g"},
		{"means all names", "--consumer-group=*"},
		{"means all names", "--set=group.id=*", "--principal=User:a"},
		{"means all names", "--app-principal=User:*"},
		{"a type and a name", "--principal="},
		{"printable", "--principal=User:a\nb"},
		{"ends with a space", "--principal=User:a "},
		{"require --format strimzi", "--strimzi-cluster=a"},
		{"name of a Kafka resource", "--format=strimzi", "--strimzi-cluster=a b"},
		{"v1 or v1beta2", "--format=strimzi", "--strimzi-api=v2"},
		{"no KafkaUser can have", "--format=strimzi", "--principal=User:CN=a,O=b"},
		{"the same KafkaUser", "--format=strimzi", "--app-principal=User:CN=g"},
		{"Terraform would change it", "--format=terraform", "--principal=User:e\u0301"},
	} {
		refuses(c[0], topicsCommand(t, namedSources, "export", "--partitions 1", c[1:]...))
	}
}

func TestChangesFlagAddsACLsOfConsole(t *testing.T) {
	t.Parallel()
	const flags = "--principal User:a --topic orders --pause=false "
	without := testcli.RequireOK(t, topicsCommand(t, withoutCarry, "acls", flags)).Stdout // Carry also writes to the sources.
	with := testcli.RequireOK(t, topicsCommand(t, withoutCarry, "acls", flags+"--changes")).Stdout
	for _, acl := range []string{"Write --topic orders-delay ", "Write --topic orders-retry ", "Write --topic __g-targets ", "Read --group g-accepted "} {
		require.NotContains(t, without, acl)
		require.Equal(t, 1, strings.Count(with, acl), acl)
	}
	require.Equal(t, command.ExitUsage, topicsCommand(t, namedSources, "acls", flags+"--changes --operator").Code)
}

func TestExportTakesPartitionCountForEachTopic(t *testing.T) {
	t.Parallel()
	list := exportList(t, "sources: [{topics: [a-delay, b-delay, c-delay]}]", "--partitions a=12 --partitions b-delay=4,a-dlq=2")
	counts := map[string]int32{}
	for _, topic := range list.Topics {
		counts[topic.Name] = topic.Partitions
	}
	require.Subset(t, counts, map[string]int32{"a-delay": 12, "a-dlq": 2, "b-delay": 4, "b-dlq": 3, "c-delay": 3})
	testcli.RequireOK(t, topicsCommand(t, namedSources, "export", "--partitions orders=4"))
}

func TestExportBeginsWithItsCommandAndWhatItCanDestroy(t *testing.T) {
	t.Parallel()
	for format, own := range map[string]string{"strimzi": "replaces its user's ACLs", "terraform": "prevent_destroy does not stop that"} {
		r := testcli.RequireOK(t, topicsCommand(t, namedSources, "export", "--partitions 3 --pause=false --format "+format,
			"--set", "memory.cache_dir=/a b", "--set", "http.token=hunter2-hunter2-hunter2"))
		head := strings.Join(strings.Split(r.Stdout, "\n")[:5], "\n")
		require.Regexp(t, `scheduler topics export --config=\S+ --brokers=127.0.0.1:1 --format=`+format+
			` --partitions=3 --pause=false --set='memory.cache_dir=/a b' --set=http.token=SECRET\n`, head)
		for _, want := range []string{own, "cancels miss the pending records", "loses all others"} {
			require.Contains(t, head, want)
			require.Contains(t, r.Stderr, want)
		}
	}
}

func TestExportWarnsOfDefaultGroupID(t *testing.T) {
	t.Parallel()
	const flags = "--partitions 3 --format strimzi"
	require.Contains(t, topicsCommand(t, "sources: [{topics: [a-delay]}]", "export", flags).Stdout, "# warning: group.id has its default value")
	require.NotContains(t, testcli.RequireOK(t, topicsCommand(t, namedSources, "export", flags)).Stdout, "group.id has")
}

func TestExportGivesTLSUsersForClientCertificateWithoutSASL(t *testing.T) {
	t.Parallel()
	cert, key := testkafka.NewAuthority(t).Issue(t, "g").Files(t)
	export := func(sasl, flags string) string {
		file := fmt.Sprintf("%skafka: {tls: {enabled: true, cert_file: %q, key_file: %q}, %s}", namedSources, cert, key, sasl)
		return testcli.RequireOK(t, topicsCommand(t, file, "export", "--partitions 3 --format strimzi "+flags)).Stdout
	}
	require.Equal(t, 4, strings.Count(export("", ""), "type: tls\n"))
	require.Equal(t, 4, strings.Count(export("sasl: {mechanism: scram-sha-512, username: u, password: p}", ""), "type: scram-sha-512\n"))
	require.Contains(t, export("", "--principal User:a"), "pass it as in --principal User:CN=NAME")
}
