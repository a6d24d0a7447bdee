package preflight

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckWarnsOfInaccessibleOrMisconfiguredStatusTopic(t *testing.T) {
	for found, c := range map[string]struct {
		change func(*StatusTopic)
		want   Severity
	}{
		"exists":        {func(*StatusTopic) {}, Pass},
		"creates it":    {func(s *StatusTopic) { s.Missing = true }, Pass},
		"create_topics": {func(s *StatusTopic) { s.Missing, s.NotCreated = true, "group.create_topics is false" }, Warn},
		"denied":        {func(s *StatusTopic) { s.Hidden = true }, Warn},
		"WRITE":         {func(s *StatusTopic) { s.Rights = Rights{Known: true, Operations: []string{opRead}} }, Warn},
		"CreateTime":    {func(s *StatusTopic) { s.Configs[keyTimestamp] = "CreateTime" }, Warn},
	} {
		s := &StatusTopic{Topic: Topic{Name: "s", Partitions: make([]Partition, 1), Configs: PlanStatusTopic("s", 3, nil).Configs}}
		c.change(s)
		var got []Finding
		f := healthy()
		f.Status = s
		for _, finding := range Judge(f) {
			if finding.ID == IDStatus {
				got = append(got, finding)
			}
		}
		require.Len(t, got, 1, found)
		require.Equal(t, c.want, got[0].Severity, found)
		require.Contains(t, got[0].Found, found)
	}
}

func TestTopicPlanAltersOnlyTimestampTypeOfStatusTopic(t *testing.T) {
	is := &ExistingTopic{Partitions: 3, Replication: 1, Configs: map[string]string{keyTimestamp: "CreateTime", keyRetention: "1000", keyMinInSync: "1"}}
	require.Len(t, PlanStatusTopic("s", 3, is).Drift, 1)
	require.Equal(t, map[string]string{keyTimestamp: "LogAppendTime"}, PlanStatusTopic("s", 3, is).Fixes())
}
