package wall_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wall"
)

func TestTimeFollowsTheOffsetUntilRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := wall.Now()
		ahead := time.Hour
		restore := wall.Follow(func() time.Duration { return ahead })
		require.Equal(t, time.Hour, wall.Since(began))
		ahead = 2 * time.Hour
		require.Equal(t, -2*time.Hour, wall.Until(began))
		restore()
		require.Zero(t, wall.Since(began))
	})
}
