package cases

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

func partitionBy(by delay.Partitioner, key string, partitions int32) int32 {
	return by.Place("", nil).Partition([]byte(key), partitions)
}

// namedIn is a record that is due in an hour, and whose name is its key.
func (w *testEnv) namedIn(partition int32, key, value string) *kgo.Record {
	r := w.order(value, time.Hour.Milliseconds(), text("delay-name", key))
	r.Key, r.Partition = []byte(key), partition
	return r
}

func (w *testEnv) cancelIn(partition int32, key string) *kgo.Record {
	r := w.cancelOf(key)
	r.Key, r.Partition = []byte(key), partition
	return r
}

// pendingPositions returns what "scheduler pending list" shows of the delay topic.
func (w *testEnv) pendingPositions() (all []string) {
	w.t.Helper()
	out, err := w.scheduler("pending", "list", "--limit", "2000", "-o", "json").Output()
	require.NoError(w.t, err)
	var listing struct {
		Records []struct{ Position delay.Position }
	}
	require.NoError(w.t, json.Unmarshal(out, &listing))
	for _, r := range listing.Records {
		all = append(all, r.Position.String())
	}
	return all
}

// awaitGroup waits until members have that many partitions and pending records together, and each has a partition.
func awaitGroup(t *testing.T, members []*process, partitions, pending int) {
	t.Helper()
	require.Eventually(t, func() bool {
		all, n := partitionsOf(members), 0
		for _, p := range all {
			if n += p.Pending; p.Rebuilding || p.Position < p.LogEnd {
				return false
			}
		}
		return len(all) == partitions && n == pending && !slices.ContainsFunc(members, func(p *process) bool { return len(p.status().Partitions) == 0 })
	}, waitTimeout, 50*time.Millisecond, "not %d pending records in %d partitions: %v", pending, partitions, lazy(func() any { return partitionsOf(members) }))
}

// awaitMissed waits until the details of the reason missed_cancel contain want. With "", it waits until no member has the reason.
func awaitMissed(t *testing.T, members []*process, want string) {
	t.Helper()
	details := func() (all string) {
		for _, p := range members {
			for _, d := range p.status().Health.Degraded {
				if d.Reason == "missed_cancel" {
					all += d.Detail + "\n"
				}
			}
		}
		return all
	}
	require.Eventually(t, func() bool {
		got := details()
		return strings.Contains(got, want) && (want != "" || got == "")
	}, waitTimeout, 50*time.Millisecond, "want %q, have %q", want, lazy(func() any { return details() }))
}

func TestSendCommandWritesCancelToRecordsPartition(t *testing.T) {
	t.Parallel()
	const key, partitions = "order-1", 4
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", partitions, nil) // Without the brokers' timestamps, no cancel is repaired.
	w.create("a", "dlq")
	kcat, java := partitionBy(delay.CRC32, key, partitions), partitionBy(delay.Murmur2, key, partitions)
	require.NotEqual(t, kcat, java)
	stranger := w.namedIn(java, key, "same name, another key")
	for i := 2; string(stranger.Key) == key || partitionBy(delay.Murmur2, string(stranger.Key), partitions) != java; i++ {
		stranger.Key = []byte("order-" + strconv.Itoa(i))
	}
	testkafka.ProduceTo(t, w.broker, w.namedIn(kcat, key, "from kcat"), stranger)
	send := []string{"send", "--topic", w.topic("delay"), "--key", key}
	in := func(partition int32, offset int) string {
		return delay.Position{Topic: w.topic("delay"), Partition: partition, Offset: int64(offset)}.String()
	}

	require.Contains(t, w.cli(append(send, "--name", key, "--target", w.topic("a"), "--delay", "1h", "newer")...), in(kcat, 1))
	require.ElementsMatch(t, []string{in(kcat, 1), place(stranger)}, w.pendingPositions())
	require.Contains(t, w.cli(append(send, "--cancel", key)...), "cancel written to "+in(kcat, 2))

	out, err := w.scheduler(append(send, "--cancel", key, "--set", "names=partition")...).CombinedOutput()
	require.Error(t, err, "the cancel would end the other key's record")
	require.Contains(t, string(out), place(stranger)+", which has another key")
	require.Equal(t, []string{place(stranger)}, w.pendingPositions())

	p := w.start()
	awaitGroup(t, []*process{p}, partitions, 1)

	// The member reports a producer's cancel that misses, until the command has repeated it.
	testkafka.ProduceTo(t, w.broker, w.namedIn(kcat, key, "from kcat again"))
	var others []*kgo.Record
	for i := range 40 {
		other := "other-" + strconv.Itoa(i)
		others = append(others, w.namedIn(partitionBy(delay.CRC32, other, partitions), other, "from kcat"))
	}
	testkafka.ProduceTo(t, w.broker, others...)
	awaitGroup(t, []*process{p}, partitions, 42)
	var missing, reaching []*kgo.Record
	for _, r := range others {
		missing = append(missing, w.cancelIn(partitionBy(delay.Murmur2, string(r.Key), partitions), string(r.Key)))
		reaching = append(reaching, w.cancelIn(r.Partition, string(r.Key)))
	}
	testkafka.ProduceTo(t, w.broker, missing...)
	awaitMissed(t, []*process{p}, "producers use different partitioners (murmur2 and crc32)")
	require.Equal(t, "warn", w.check()["key_partitions"])
	testkafka.ProduceTo(t, w.broker, reaching...)
	w.cli(append(send, "--cancel", key)...)
	awaitGroup(t, []*process{p}, partitions, 1)
	awaitMissed(t, []*process{p}, "")
}
