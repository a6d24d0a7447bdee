package produce

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

func TestRecordsAreNotSentOnClosedIdleConnection(t *testing.T) {
	c := testkafka.Fake(t, kfake.SeedTopics(1, "idle"))
	p, acks := testProducer(t, c, nil)
	produceNumbered(p, "idle", 0, 1, 1)
	acks.wait(t, 1)
	setPatience(p, 200*time.Millisecond)
	c.Proxy(0).Refuse()
	produceNumbered(p, "idle", 1, 10, 1)
	got := acks.wait(t, 10)
	require.Equal(t, map[kafkaio.Class]int{0: 1, kafkaio.Transient: 9}, classes(got))
	setPatience(p, time.Minute)
	c.Proxy(0).Resume()
	require.Eventually(t, func() bool { return p.Resolve(t.Context(), "idle") == nil }, testkafka.Timeout, 10*time.Millisecond)
	produceNumbered(p, "idle", 1, 10, 1)
	acks.wait(t, 19)
	requireOnce(t, testkafka.ReadExactly(t, c, "idle", 10), 10)
}
