package retry

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConsumerOfSeveralTopicsMustChooseTheTopicOfARetry(t *testing.T) {
	o := options()
	o.Topics = []string{"orders", "refunds"}
	require.ErrorContains(t, o.Validate(), "BusinessTopicInRecord")
	require.ErrorContains(t, o.Validate(), "RedeliveryTopicInRecord")

	o.NoRedelivery = true
	require.NoError(t, o.Validate())

	o.BusinessTopicInRecord = true
	o.RedeliveryTopicInRecord = true
	require.ErrorContains(t, o.Validate(), "choose one")
}
