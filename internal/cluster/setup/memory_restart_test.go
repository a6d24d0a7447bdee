package setup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
)

// A restart reads one response per round trip from each broker, so smaller responses prolong it.
func TestRestartKeepsItsResponseSize(t *testing.T) {
	for _, budgetMiB := range []config.Bytes{64, 128, 256, 512} {
		var c config.Config
		c.Memory.Budget = budgetMiB << 20
		response, _ := FetchBytes(&c)
		require.GreaterOrEqual(t, int64(response), int64(c.Memory.Budget)/32, "a budget of %d MiB", budgetMiB)
	}
}
