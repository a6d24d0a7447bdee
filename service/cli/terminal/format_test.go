package terminal

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimeFromNowIsPrintedWithInOrAgo(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "now", 5 * time.Second: "in 5s", time.Hour: "in 1h", 90 * time.Second: "in 1m30s", 36 * time.Hour: "in 1.5 days",
		-2 * time.Second: "2s ago", 20 * time.Minute: "in 20m", 1234 * time.Millisecond: "in 1.2s", 7 * time.Millisecond: "in 7ms",
	} {
		require.Equal(t, want, Relative(d))
	}
}
