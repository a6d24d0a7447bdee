package inspect

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

func TestCheckCommandFailsOnTooLongTransactionTimeout(t *testing.T) {
	c := config.Default()
	c.Kafka.Brokers, c.Delivery = testkafka.Fake(t).Addrs(), "exactly-once"
	for timeout, want := range map[time.Duration]preflight.Severity{30 * time.Second: preflight.Pass, time.Hour: preflight.Fail} {
		c.Transaction.Timeout = timeout
		findings, err := check(t.Context(), c)
		require.NoError(t, err)
		i := slices.IndexFunc(findings, func(f preflight.Finding) bool { return f.ID == preflight.IDTransactions })
		require.GreaterOrEqual(t, i, 0)
		require.Equal(t, want, findings[i].Severity, "%+v", findings[i])
	}
}
