package preflight

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

var wantedProgress = map[string]string{keyCleanup: "delete", keyRetention: millis(30 * day), keyRetentionBytes: "-1", keySize: "1048588", keyMinInSync: "2"}

func withProgress() Facts {
	f := healthy()
	f.Progress = &ProgressTopic{Topic: topic("p", opRead, maps.Clone(wantedProgress)), LeastSize: 300_000, Wanted: wantedProgress}
	f.Progress.Rights.Operations = []string{opRead, opWrite}
	f.Group.Members[0].Subscription = &Subscription{Upgraded: true, Progress: true}
	return f
}

func problems(f Facts) []Finding {
	return slices.DeleteFunc(Judge(f), func(f Finding) bool { return f.Severity == Pass })
}

func TestUnusableProgressTopicIsReportedOnce(t *testing.T) {
	for found, change := range map[string]func(*ProgressTopic){
		"denied": func(p *ProgressTopic) { p.Topic, p.Hidden = Topic{Name: "p", Err: "denied"}, true },
		"create_topics": func(p *ProgressTopic) {
			p.Topic, p.NotCreated = Topic{Name: "p", Missing: true}, "group.create_topics is false"
		},
		"READ":      func(p *ProgressTopic) { p.Rights.Operations, p.Configs = []string{opWrite}, nil },
		"is 262144": func(p *ProgressTopic) { p.Configs[keySize] = "262144" },
		"WRITE":     func(p *ProgressTopic) { p.Rights.Operations = []string{opRead} },
	} {
		f := withProgress()
		change(f.Progress)
		got := problems(f)
		require.Len(t, got, 1, found)
		require.Equal(t, Fail, got[0].Severity, found)
		require.Contains(t, got[0].Found, found)
		require.Regexp(t, "scheduler topics (create|acls)|set max.message.bytes", got[0].Do, found)
	}
}

func TestCheckReportsProgressTopicProblems(t *testing.T) {
	set := func(key, value string) func(*Facts) { return func(f *Facts) { f.Progress.Configs[key] = value } }
	replicas := func(n int) func(*Facts) {
		return func(f *Facts) {
			f.Progress.Partitions, f.Progress.Configs[keyMinInSync] = []Partition{{Leader: true, Replicas: n, InSync: n}}, "1"
		}
	}
	commits := func(c CommitProgress) func(*Facts) {
		return func(f *Facts) {
			other := c
			c.Partition, other.Partition = 7, 2
			f.Sources[0].Commits = []CommitProgress{c, {Partition: 3, Exact: true}, other}
		}
	}
	const both = "orders-delay/2, orders-delay/7 "
	for name, c := range map[string]struct {
		change    func(*Facts)
		want      Severity // empty means that all findings pass
		found, do string
	}{
		"sound":             {func(*Facts) {}, "", "", ""},
		"to be created":     {func(f *Facts) { f.Progress.Topic = Topic{Name: "p", Missing: true} }, "", "", ""},
		"kept for ever":     {set(keyRetention, "-1"), "", "", ""},
		"twice the commits": {set(keyRetention, millis(14*day)), "", "", ""},
		"compacted":         {set(keyCleanup, "compact"), Warn, "grows for ever", "cleanup.policy=delete"},
		"short retention":   {set(keyRetention, millis(8*day)), Warn, "kept for 8d", "retention.ms=2592000000"},
		"long commits":      {func(f *Facts) { f.Brokers[0].Configs[keyOffsetsRetention] = "2147483647" }, Warn, "kept for 30d", "retention.ms"},
		"size limit":        {set(keyRetentionBytes, "1024"), Warn, "1KiB", "retention.bytes=-1"},
		"one replica":       {replicas(1), Warn, "one replica", "3 replicas"},
		"fewer replicas":    {replicas(2), Warn, "orders-delay has 3", "add replicas"},
		"no leader":         {func(f *Facts) { f.Progress.Partitions[0].Leader = false }, Fail, "no leader", "restart"},
		"member without it": {func(f *Facts) { f.Group.Members[0].Subscription.Progress = false }, Warn, `1 of 1 members run an earlier release without the progress topic ("two"`, "progress.enabled: false"},
		"gone":              {commits(CommitProgress{Exact: true, LoadErr: "deleted", Gone: true}), Fail, both + "are lost (deleted)", "offsets show"},
		"unreadable":        {commits(CommitProgress{Exact: true, LoadErr: "denied"}), Fail, both + "cannot be read (denied)", "READ"},
		"slow":              {commits(CommitProgress{Exact: true, LoadErr: "late", Unfinished: true}), Unknown, both, "--timeout"},
		"other rules":       {commits(CommitProgress{OtherRules: true}), Warn, both, "previous settings"},
		"not examined":      {commits(CommitProgress{RulesErr: "timed out"}), Warn, "(timed out)", "--timeout"},
	} {
		f := withProgress()
		c.change(&f)
		got := problems(f)
		if c.want == "" {
			require.Empty(t, got, name)
			continue
		}
		require.Len(t, got, 1, name)
		require.Equal(t, c.want, got[0].Severity, name)
		require.Contains(t, got[0].Found, c.found, name)
		require.Contains(t, got[0].Do, c.do, name)
	}
}

func TestOnlyUnsafeProgressTopicSettingsAreListedForFixing(t *testing.T) {
	is := &ExistingTopic{Partitions: 1, Replication: 3, Configs: maps.Clone(wantedProgress)}
	is.Configs[keyRetention], is.Configs[keySize] = millis(14*day), "300000"
	r := ProgressRequest{Name: "p", Partitions: 3, Replication: 3, Configs: wantedProgress, LeastSize: 300_000, Existing: is}
	require.Empty(t, PlanProgressTopic(r).Drift)

	is.Configs[keyRetention], is.Configs[keySize], is.Configs[keyCleanup], is.Configs[keyRetentionBytes], is.Configs[keyMinInSync] = "1000", "1000", "compact", "1000", "1"
	require.Equal(t, wantedProgress, PlanProgressTopic(r).Fixes())
}

func TestACLsCoverProgressTopic(t *testing.T) {
	const read, write, describe = "Read topic p literal", "Write topic p literal", "DescribeConfigs topic p literal"
	r := AccessRequest{Group: "g", State: "s", Progress: "p", CreateProgress: true}
	onTopic := func(rules []AccessRule) []string {
		return said(slices.DeleteFunc(rules, func(r AccessRule) bool { return r.Name != "p" }))
	}
	require.Equal(t, []string{read, write, describe, "Create topic p literal"}, onTopic(Access(r)))
	require.Equal(t, []string{read}, onTopic(OperatorAccess(r)))
	r.CreateProgress = false
	require.Equal(t, []string{read, write, describe}, onTopic(Access(r)))
}
