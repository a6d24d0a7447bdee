package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
)

func TestMain(m *testing.M) {
	testleak.Main(testkafka.Suite(m))
}

// waitLimit bounds every wait in these tests. Only a failing test reaches it.
const waitLimit = time.Minute

// testConfig returns the default configuration with the given brokers and a unique group.
func testConfig(t *testing.T, brokers ...string) *config.Config {
	t.Helper()
	c := config.Default()
	c.Kafka.Brokers, c.Group.ID = brokers, testkafka.UniqueName(t)
	require.NoError(t, c.Validate())
	return c
}
