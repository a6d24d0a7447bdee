package app

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
)

func TestExplainMasksNamesAsPendingDoes(t *testing.T) {
	c := config.Default()
	c.DeadLetters.Mask = []string{"card"}
	for _, header := range []string{delay.HeaderDelayName, delay.HeaderDelayCancel} {
		for name, want := range map[string]string{"close-1": "close-1", "card=4242": "***"} {
			e, err := Explain(c, &delay.Record{Topic: "pay-delay", Key: []byte("k"), Headers: []delay.Header{{Key: []byte(header), Value: []byte(name)}}})
			require.NoError(t, err)
			require.Equal(t, want, e.Name)
		}
	}
}
