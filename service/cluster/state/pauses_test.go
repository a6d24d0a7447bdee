package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPauseWithRedeliveryOptionMatchesOwnRedeliveryTopics(t *testing.T) {
	pauses := Pauses{"orders": {Reason: "r", Redelivery: true, Except: []string{"orders-eu"}}, "bills": {}, "a-b": {Redelivery: true}}
	for topic, business := range map[string]string{
		"orders-billing-redelivery":    "orders",
		"orders-my-group-redelivery":   "orders",
		"orders-eu-redelivery":         "orders",
		"a-b-c-redelivery":             "a-b",
		"orders-eu-billing-redelivery": "",
		"orders-redelivery":            "",
		"orders--redelivery":           "",
		"orders2-billing-redelivery":   "",
		"orders-billing":               "",
		"bills-billing-redelivery":     "",
		"-redelivery":                  "",
		"--redelivery":                 "",
	} {
		require.Equal(t, business, pauses.Covering(topic), topic)
		_, paused := pauses.Of(topic)
		require.Equal(t, business != "", paused, topic)
	}
	require.Zero(t, testing.AllocsPerRun(10, func() { pauses.Of("orders-my-group-redelivery") }))
}

func TestPauseOfRedeliveryTopicsRoundTripsThroughJSON(t *testing.T) {
	value := []byte(`{"v":1,"since_ms":5,"redelivery":true,"except":["a-eu"]}`)
	e, err := parse([]byte("pause/a"), value)
	require.NoError(t, err)
	require.Equal(t, &Pause{Since: time.UnixMilli(5).UTC(), Redelivery: true, Except: []string{"a-eu"}}, e.Pause)
	require.Equal(t, value, e.Record().Value)
}
