package produce

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

func TestRecordsAreWrittenOnceDespiteFailedReauthentication(t *testing.T) {
	t.Parallel()
	const keys = 5
	c := testkafka.Fake(t, kfake.SeedTopics(1, "orders"))
	var refuseNext atomic.Bool
	c.AcceptLogins(time.Millisecond, func(string) error {
		if refuseNext.Swap(false) {
			return kerr.SaslAuthenticationFailed
		}
		return nil
	})
	p, acks := testProducer(t, c, func(o *Options) {
		o.Security = connection.NewSecurity(connection.SecurityOptions{Mechanism: "plain", Username: "me", Password: func() string { return "x" }}, zap.NewNop())
	})
	n := 0
	produce := func() {
		produceNumbered(p, "orders", n, n+10, keys)
		n += 10
		acks.wait(t, n)
	}
	produce()

	for refuseNext.Store(true); refuseNext.Load(); {
		produce()
	}

	require.Equal(t, map[kafkaio.Class]int{0: n}, classes(acks.all()))
	requireOnce(t, testkafka.ReadExactly(t, c, "orders", n), n)
}
