package devbroker

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyUsableAddressesAreAdvertised(t *testing.T) {
	for _, address := range []string{"localhost:9092", "my_service.local:1", "10.0.0.1:65535", "[::1]:9092"} {
		require.NoError(t, CheckAddress(address))
	}
	for _, address := range []string{"", "kafka", ":9092", "kafka:", "kafka:0", "kafka:65536", "kafka:+1", "0.0.0.0:9092", "[::]:9092", "a b:9092", "PLAINTEXT://kafka:9092"} {
		require.Error(t, CheckAddress(address), address)
	}
	_, err := Start(Options{Advertise: "kafka"})
	require.ErrorContains(t, err, "HOST:PORT")
}
