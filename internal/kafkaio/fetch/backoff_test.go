package fetch

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/tiered"
)

func TestWithheldRecordsAreFetchedOftenOnlyAtFirst(t *testing.T) {
	f := failure{since: time.Now(), tries: 10}
	require.Equal(t, tiered.RetryPause, f.pauseAfter(errWithheld))
	require.GreaterOrEqual(t, f.pauseAfter(io.EOF), maxFetchBackoff/2)
	f.since = f.since.Add(-tiered.RetryFor)
	require.GreaterOrEqual(t, f.pauseAfter(errWithheld), maxFetchBackoff/2)
}
