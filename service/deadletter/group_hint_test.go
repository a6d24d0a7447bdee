package deadletter_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

func TestHintKeepsErrorGroup(t *testing.T) {
	const released = "delay-ms 86400000000 is above max_delay 24h0m0s"
	_, ref := delay.NewParser("orders-delay", &delay.Rules{MaxDelay: 24 * time.Hour}).Parse(&delay.Record{Headers: []delay.Header{
		{Key: []byte("id"), Value: []byte("7")},
		{Key: []byte("delay-ms"), Value: []byte("86400000000")},
	}})
	require.Contains(t, ref.Detail, "microseconds")
	group := func(detail string) deadletter.GroupID {
		id, _ := deadletter.GroupOf(&deadletter.Incident{Reason: ref.Reason, Detail: detail})
		return id
	}
	require.Equal(t, group(released), group(ref.Detail))
	require.NotEqual(t, group(released), group(released+"; likely cause: a consumer's own text"))
}
