package pending

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
)

func TestCommitIsExactOnlyOnceItIsConverted(t *testing.T) {
	require.Equal(t, Predicted, KindOf(&offset.Info{Progress: &offset.ProgressInfo{Converting: true}}))
	require.Equal(t, Exact, KindOf(&offset.Info{Progress: &offset.ProgressInfo{}}))
}
