package cases

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestF101ReplayPlanWarnsOfTopicThatNoGroupReads(t *testing.T) {
	t.Parallel()
	w := newRenamed(t)
	w.fail(w.topic("dlq"), 0, 2)
	w.commitAs(w.newGroup, w.newTopic, 0)
	plan := []string{"dlq", "replay", "--scan", "--again", "--dry-run", "-o", "json", w.topic("dlq")}
	require.Contains(t, w.cli(plan...), "no group reads "+w.oldTopic)
	require.NotContains(t, w.cli(append(plan, "--to", "redelivery:"+w.newGroup)...), "group reads")
}
