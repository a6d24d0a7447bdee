package testkafka

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

// SetQuota gives each client id a quota, such as producer_byte_rate. Only Apache Kafka enforces it.
func SetQuota(t testing.TB, e Endpoint, quota string, value float64, clientIDs ...string) {
	t.Helper()
	var entries []kadm.AlterClientQuotaEntry
	for _, id := range clientIDs {
		entries = append(entries, kadm.AlterClientQuotaEntry{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &id}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: quota, Value: value}},
		})
	}
	results, err := Admin(t, e).AlterClientQuotas(t.Context(), entries)
	require.NoError(t, err)
	for _, r := range results {
		require.NoError(t, r.Err, r.ErrMessage)
	}
}
