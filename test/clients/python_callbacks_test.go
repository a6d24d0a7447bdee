//go:build clients

package clients

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

func TestPythonCallbackSetsTimerWhileTheApplicationPolls(t *testing.T) {
	const orders = 50
	broker := testkafka.Need(t)
	for _, client := range []string{"library", "own"} {
		t.Run(client, func(t *testing.T) {
			topic := testkafka.UniqueName(t)
			broker.CreateTopic(topic, 1, nil)
			broker.CreateTopic(topic+"-delay", 1, nil)
			requireSuccess(t, testproc.Run(t, python(t, "testdata/callbacks.py", client, broker.Addrs()[0], topic, strconv.Itoa(orders))))
			require.ElementsMatch(t, values(testkafka.ReadExactly(t, broker, topic, orders)), values(testkafka.ReadExactly(t, broker, topic+"-delay", orders)))
		})
	}
}
