package verdict

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFixForOutageSaysThatBreakerSuitsOneProvider(t *testing.T) {
	v := healthy()
	trouble("outage")(v)
	require.Regexp(t, "one provider.*retry.steps.*retry delay", Judge(v, Observer{}).Problems[0].Remedy)
}
