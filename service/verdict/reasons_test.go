package verdict

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFixForLateCommitsNamesSlowTargetUnderExactlyOnce(t *testing.T) {
	for _, reason := range []string{"lease", "commit"} {
		v := healthy()
		trouble(reason)(v)
		require.Regexp(t, "coordinator.*exactly-once.*slow target.*targets.limits.*memory.max_in_flight", Judge(v, Observer{}).Problems[0].Remedy)
	}
}
