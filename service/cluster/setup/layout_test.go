package setup

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
)

func TestRulesFingerprintChangesWithBusinessTopicOrLadder(t *testing.T) {
	of := func(business string, ladder ...time.Duration) uint32 {
		c := config.Default()
		c.Sources[1].Topics, c.Sources[1].BusinessTopic, c.Sources[1].Ladder = []string{"a", "b"}, business, ladder
		all, err := NewSources(c)
		require.NoError(t, err)
		return uint32(all.Of("a").Fingerprint)
	}
	seen := map[uint32]bool{of(""): true, of("x"): true, of("y"): true, of("x", 1e9, 2e9): true, of("x", 2e9, 1e9): true}
	require.Len(t, seen, 5)
}
