package deadletter_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

func TestErrorGroupIDDependsOnTopicAndError(t *testing.T) {
	i := deadletter.Incident{
		Position: delay.Position{Topic: "orders-dlq", Offset: 5}, Reason: delay.ReasonNonRetryable,
		Class: "Timeout", Message: "no answer to payment-1",
	}
	id, pattern := deadletter.GroupOf(&i)
	require.Equal(t, "no answer to payment-<n>", pattern)
	require.Regexp(t, "^[0-9a-f]{16}$", id)

	same := i
	same.Position.Offset, same.Message, same.Attempts = 6, "no answer to payment-22", 9
	other, _ := deadletter.GroupOf(&same)
	require.Equal(t, id, other)
	for _, change := range []func(i *deadletter.Incident){
		func(i *deadletter.Incident) { i.Position.Topic = "carts-dlq" },
		func(i *deadletter.Incident) { i.Reason = delay.ReasonMaxRetryExceeded },
		func(i *deadletter.Incident) { i.Class = "Refused" },
		func(i *deadletter.Incident) { i.Message = "no answer to order-1" },
	} {
		different := i
		change(&different)
		other, _ := deadletter.GroupOf(&different)
		require.NotEqual(t, id, other)
	}
}

// The expected ids come from a released version. Stores and alerts refer to them.
func TestErrorGroupIDsAreStableAcrossReleases(t *testing.T) {
	for want, i := range map[deadletter.GroupID]deadletter.Incident{
		"0bfca78d": {Reason: delay.ReasonMaxRetryExceeded, Class: "java.net.SocketTimeoutException", Message: "no answer from 10.3.1.6:443 after 3000 ms"},
		"fd4fa8f0": {Reason: delay.ReasonNonRetryable, Class: "com.example.billing.CardDeclined", Message: "card of account 5100 was reported stolen"},
	} {
		i.Position.Topic = "payments-dlq"
		id, _ := deadletter.GroupOf(&i)
		require.Equal(t, want, id[:8])
	}
}
