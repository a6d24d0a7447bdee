package scheduler

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

func (w *harness) partitionBy(p delay.Partitioner) {
	rules := *w.rules
	rules.Partitioner, w.rules = p, &rules
	w.out.set(func() { w.out.partitioner = p })
}

func TestPartitionerChangeCausesNoDuplicates(t *testing.T) {
	slow(t)
	const n = 1200
	all := []delay.Partitioner{delay.Murmur2, delay.CRC32, delay.FNV1a, delay.OriginalPartition}
	for _, before := range all {
		for _, after := range all {
			t.Run(fmt.Sprint(before, "to", after), func(t *testing.T) {
				withHarness(t, func(t *testing.T, w *harness) {
					w.topic.keys = 100
					w.out.arrive = func(_ string, e bucket.Entry) {
						failing := len(w.out.isolated["a"]) > 0 && e.Message.Place(w.out.partitioner, "a").In(noLeader, e.Message.Key())
						require.False(t, failing, "offset %d was sent to the failing partition", e.Offset)
					}
					for i := range n {
						w.topic.put(header("target-topic", "a"), header("delay-ms", "1000"),
							header("original-topic", "a"), header("original-partition", strconv.Itoa(i%13)))
					}
					w.partitionBy(before)
					w.isolate(noLeader)
					w.start()
					w.after(3 * time.Second)
					require.Greater(t, len(w.out.all()), n/2)
					require.Less(t, len(w.out.all()), n)
					for range 2 {
						w.crash()
						w.partitionBy(after)
						w.start()
						w.after(3 * time.Second)
					}
					w.isolate()
					w.after(3 * time.Second)
					w.once(n)
					w.noneEarly()
				})
			})
		}
	}
}
