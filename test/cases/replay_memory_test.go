package cases

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

// Each batch is so large that the partitions take turns to hold one.
func TestKilledReplayOfLargeBatchesResumesWithEachRecordOnce(t *testing.T) {
	t.Parallel()
	const n, partitions = 1600, 4
	d := newDLQCLI(t)
	d.create("pay")
	d.createWith("pay-dlq", partitions, nil)
	padding := kgo.RecordHeader{Key: "padding", Value: make([]byte, 16<<10)}
	var letters []*kgo.Record
	for i := range n {
		r := d.record("pay-dlq", "", text("original-topic", d.topic("pay")), padding)
		r.Partition, r.Value = int32(i%partitions), strconv.AppendInt(nil, int64(i), 10)
		letters = append(letters, r)
	}
	testkafka.ProduceTo(t, d.broker, letters...)
	d.filled(n)

	p := d.launch(d.command("replay", d.topic("pay-dlq"), "--yes", "--rate", "400"))
	require.Eventually(t, func() bool { all := d.replays(); return len(all) == 1 && all[0].Sent > 0 }, waitTimeout, 20*time.Millisecond)
	p.kill()
	half := d.replays()[0]
	require.Positive(t, half.Left)
	d.expireReplays()
	var whole deadletter.Replay
	require.Zero(t, d.ask(&whole, "replay", "--resume", half.ID, "--yes"))

	require.EqualValues(t, n, whole.Sent)
	d.requireOnce("pay", n)
}
