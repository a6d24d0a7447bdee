package progress

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestProgressTopicReplicasAndRetentionDeriveFromCluster(t *testing.T) {
	for name, c := range map[string]struct {
		cluster           Cluster
		replication       int16
		inSync, retention string
	}{
		"nothing known":     {Cluster{}, 1, "1", "2592000000"},
		"two brokers":       {Cluster{Brokers: 2, SourceReplication: 1}, 2, "1", "2592000000"},
		"many brokers":      {Cluster{Brokers: 9, OffsetsRetentionMinutes: 10080}, 3, "2", "2592000000"},
		"a broker is down":  {Cluster{Brokers: 2, SourceReplication: 3}, 3, "2", "2592000000"},
		"commits kept long": {Cluster{Brokers: 1, OffsetsRetentionMinutes: math.MaxInt32}, 1, "1", "257698037640000"},
	} {
		s := Wanted(c.cluster)
		require.Equal(t, c.replication, s.Replication, name)
		require.Equal(t, c.inSync, s.Configs["min.insync.replicas"], name)
		require.Equal(t, c.retention, s.Configs["retention.ms"], name)
	}
}
