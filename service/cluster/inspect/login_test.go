package inspect

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

func TestCheckReportsLoginFailure(t *testing.T) {
	b := testkafka.Fake(t)
	b.AcceptLogins(0, func(string) error { return errors.New("wrong password") })
	c := config.Default()
	c.Kafka.Brokers, c.Kafka.ConnectTimeout = b.Addrs(), time.Minute
	c.Kafka.SASL = config.SASL{Mechanism: "plain", Username: "me", Password: "x"}

	findings, err := check(t.Context(), c)

	require.NoError(t, err)
	require.Equal(t, "kafka.sasl", findings[0].Subject)
	require.Contains(t, findings[0].Found, `SASL authentication failed for "me"`)
	require.NotContains(t, findings[0].Found, "no broker answers")
}
