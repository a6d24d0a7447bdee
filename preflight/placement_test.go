package preflight

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlanTopicsWarnsThatAddingPartitionsMakesCancelsMiss(t *testing.T) {
	r := request()
	p, err := PlanTopics(r)
	require.NoError(t, err)
	r.Existing, r.Partitions = made(p), 2*r.Partitions
	p, err = PlanTopics(r)
	require.NoError(t, err)
	var warned []string
	for _, topic := range p.Topics {
		require.Len(t, topic.Drift, 1, topic.Name)
		if strings.Contains(topic.Drift[0].Do, "cancels miss") {
			warned = append(warned, topic.Name)
		}
	}
	require.Equal(t, []string{"orders-delay", "orders-retry"}, warned)
}
