package admin

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/cluster/preflight"
)

func TestSharedTopicKeepsUnlimitedRetention(t *testing.T) {
	const unlimited, week = "-1", "604800000"
	plan := func(retention string) preflight.TopicPlan {
		return preflight.TopicPlan{Topics: []preflight.PlannedTopic{{
			Name:            "shared",
			Configs:         map[string]string{"retention.ms": retention},
			Drift:           []preflight.Drift{{Setting: "retention.ms", Want: retention}},
			RetentionReason: "needs " + retention,
		}}}
	}
	for _, order := range [][]string{{unlimited, week}, {week, unlimited}} {
		var all preflight.TopicPlan
		for _, retention := range order {
			mergePlan(&all, plan(retention))
		}
		require.Equal(t, plan(unlimited), all, "merged in the order %v", order)
	}
}
