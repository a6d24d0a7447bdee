package testkafka

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBandwidthQueuesBytesAndSavesNoIdleTime(t *testing.T) {
	now := time.Now()
	b := bandwidth{rate: 1000}
	require.Equal(t, time.Second-bandwidthCredit, b.reserve(now, 1000))
	require.Equal(t, 3*time.Second-bandwidthCredit, b.reserve(now, 2000))
	require.Equal(t, time.Second-bandwidthCredit, b.reserve(now.Add(time.Hour), 1000))
}

func TestProxyLimitsRequestsOfAllConnectionsTogether(t *testing.T) {
	p := NewProxy(t, startEcho(t).addr)
	p.LimitRequests(100)
	first, second := call(t, p.Addr()), call(t, p.Addr())
	began := time.Now()

	first.say("abcd")
	second.say("efgh")
	first.hear("abcd")
	second.hear("efgh")

	require.GreaterOrEqual(t, time.Since(began), 100*time.Millisecond-bandwidthCredit)
	p.Resume()
	require.Zero(t, p.request(1000))
}
