package cases

import (
	"crypto/rand"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

func TestRecordThatIsTooLargeAbortsNoOthersOfItsReplay(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay-dlq")
	d.createWith("pay", 1, map[string]string{"max.message.bytes": "100000"})
	var letters []*kgo.Record
	for i := range 200 {
		r := d.record("pay-dlq", "", text("original-topic", d.topic("pay")))
		r.Value = []byte(strconv.Itoa(i))
		letters = append(letters, r)
	}
	letters[120].Value = make([]byte, 100_000)
	_, _ = rand.Read(letters[120].Value)
	d.produce(letters...)
	d.filled(200)

	var done deadletter.Replay
	require.Equal(t, 1, d.ask(&done, "replay", d.topic("pay-dlq"), "--yes"))

	require.Equal(t, []int64{199, 1}, []int64{done.Sent, done.Skipped})
	got := testkafka.ReadOn(t, d.broker, d.topic("pay"), 199, waitTimeout, time.Second, kgo.FetchIsolationLevel(kgo.ReadUncommitted()))
	require.Equal(t, 199, len(got), "records that a consumer with Java's default isolation gets")
}
