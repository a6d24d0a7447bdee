package cases

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"hash/crc32"
	"hash/fnv"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

const orderPartitions = 12

// clientDefault returns the partition that a client's default partitioner gives a key.
type clientDefault func(key []byte) int32

func byLibrdkafka(key []byte) int32 { return int32(crc32.ChecksumIEEE(key) % orderPartitions) }

func bySarama(key []byte) int32 {
	h := fnv.New32a()
	h.Write(key)
	p := int32(h.Sum32()) % orderPartitions
	return max(p, -p)
}

func byJava(key []byte) int32 {
	return int32(kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&kgo.Record{Key: key}, orderPartitions))
}

func keyOfOrder(i int) []byte { return []byte("order-" + strconv.Itoa(i)) }

// withOrders creates a target to which a service has written n orders.
func (w *testEnv) withOrders(target string, n int, by clientDefault) {
	w.t.Helper()
	w.createWith(target, orderPartitions, nil)
	var orders []*kgo.Record
	for i := range n {
		orders = append(orders, &kgo.Record{Topic: w.topic(target), Key: keyOfOrder(i), Partition: by(keyOfOrder(i))})
	}
	testkafka.ProduceTo(w.t, w.broker, orders...)
}

// closeOrders writes a timer that is due at once for each of the first n orders.
func (w *testEnv) closeOrders(target string, n int) {
	w.t.Helper()
	var timers []*kgo.Record
	for i := range n {
		timer := w.later(target, 0)
		timer.Key = keyOfOrder(i)
		timers = append(timers, timer)
	}
	w.produce(timers...)
}

// requireOursPlaced waits for a target to have others' and our records, and requires that ours are where a client would put them.
func (w *testEnv) requireOursPlaced(target string, others, ours int, by clientDefault) {
	w.t.Helper()
	beside := 0
	for _, r := range w.arrived(target, others+ours, waitTimeout) {
		if header(r, "delay-id")+header(r, "replayed-from") != "" && r.Partition == by(r.Key) {
			beside++
		}
	}
	require.Equal(w.t, ours, beside, "records in the right partition of %s", target)
}

// partitionerFindings returns what "scheduler check" says about each target's partitioner.
func (w *testEnv) partitionerFindings(args ...string) map[string]string {
	w.t.Helper()
	out, err := w.scheduler(append([]string{"check", "-o", "json"}, args...)...).Output()
	var findings []struct{ ID, Severity, Subject, Found string }
	require.NoError(w.t, json.Unmarshal(out, &findings), "%s, %v", out, err)
	said := map[string]string{}
	for _, f := range findings {
		if f.ID == "partitioner" {
			said[f.Subject] = f.Severity + ": " + f.Found
		}
	}
	return said
}

func TestF60TimersArriveBesideTheirOrders(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		w := newTestEnv(t, b)
		w.create("delay", "dlq")
		clients := map[string]clientDefault{"librdkafka": byLibrdkafka, "sarama": bySarama, "java": byJava}
		for target, by := range clients {
			w.withOrders(target, 200, by)
			w.closeOrders(target, 200)
		}
		w.start()
		for target, by := range clients {
			w.requireOursPlaced(target, 200, 200, by)
		}
	})
}

func TestF60TestRecordAndRestartMoveNoKey(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "dlq")
	w.withOrders("new", 1, byLibrdkafka)
	w.withOrders("old", 50, byLibrdkafka)
	w.withOrders("old-billing-redelivery", 50, byLibrdkafka)
	want := map[string]clientDefault{"new": byJava, "old": byLibrdkafka, "old-billing-redelivery": byJava}
	others := map[string]int{"new": 1, "old": 50, "old-billing-redelivery": 50}
	for round := 1; round <= 2; round++ {
		p := w.start()
		for target, by := range want {
			w.closeOrders(target, 50)
			w.requireOursPlaced(target, others[target], 50*round, by)
		}
		p.stop()
		// One record of a third client ends the proof.
		testkafka.ProduceTo(t, w.broker, &kgo.Record{Topic: w.topic("old"), Key: keyOfOrder(0), Partition: bySarama(keyOfOrder(0))},
			&kgo.Record{Topic: w.topic("old"), Key: keyOfOrder(1), Partition: orderPartitions - 1})
		others["old"] += 2
	}

	said := w.partitionerFindings("--set", "targets.allow="+w.topic("new")+","+w.topic("old")+","+w.topic("old-billing-redelivery"))
	require.Contains(t, said[w.topic("new")], "pass: murmur2, because the scheduler's newest records there show it")
	require.Regexp(t, "^warn: crc32, because the scheduler's newest records .* No known partitioner explains", said[w.topic("old")])
	require.Equal(t, "pass: murmur2, because it is a redelivery topic", said[w.topic("old-billing-redelivery")])
}

func TestF60StatedPartitionerIsKeptAndChecked(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("a-delay", "delay", "dlq")
	w.withOrders("a", 200, byLibrdkafka)
	w.closeOrders("a", 200)
	w.start("forward: {partitioner: murmur2}")
	w.requireOursPlaced("a", 200, 200, byJava)

	for stated, want := range map[string]string{
		"murmur2": "^warn: murmur2, .* other producers use crc32", "crc32": "^pass: crc32", "original": "^pass: original",
		"auto": `^pass: crc32, because it explains all \d+ sampled keys`,
	} {
		require.Regexp(t, want, w.partitionerFindings("--set", "forward.partitioner="+stated)[w.topic("a")])
	}
}

func TestF60ReplayArrivesBesideItsOrder(t *testing.T) {
	t.Parallel()
	a := &dlqEnv{testEnv: newTestEnv(t, testkafka.Need(t))}
	a.create("a-dlq")
	a.withOrders("a", 200, bySarama)
	var letters []*kgo.Record
	for i := range 200 {
		letter := a.record("a-dlq", "", text("original-topic", a.topic("a")), text("dlq-reason", "NON_RETRYABLE"))
		letter.Key = keyOfOrder(i)
		letters = append(letters, letter)
	}
	a.produce(letters...)
	var replay struct{}
	a.dlq(&replay, "replay", a.topic("a-dlq"), "--scan", "--again", "--yes")
	a.requireOursPlaced("a", 200, 200, bySarama)
}

func TestStatusShowsMembersThatChoseDifferentPartitioners(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", 2, testkafka.LogAppendTime())
	w.create("dlq")
	w.withOrders("a", 20, byLibrdkafka)
	awaitGroup(t, []*process{w.start(), w.start()}, 2, 0)
	timerIn := func(partition int32) *kgo.Record {
		timer := w.later("a", 0)
		timer.Key, timer.Partition = keyOfOrder(0), partition
		return timer
	}
	testkafka.ProduceTo(t, w.broker, timerIn(0))
	w.requireOursPlaced("a", 20, 1, byLibrdkafka)
	for i := range 20 { // Only the second member sees these, until the first samples again.
		w.produce(&kgo.Record{Topic: w.topic("a"), Key: keyOfOrder(100 + i)})
	}
	testkafka.ProduceTo(t, w.broker, timerIn(1))

	var said []byte
	require.Eventually(t, func() bool {
		said, _ = w.scheduler("status").CombinedOutput()
		return bytes.Contains(said, []byte("Members disagree on a target's partitioner"))
	}, waitTimeout, 100*time.Millisecond, "%s", lazy(func() any { return string(said) }))
	require.Regexp(t, `(?s)crc32\s+on.*murmur2\s+on`, string(said))
}

func TestTargetWithoutReadGetsMurmur2(t *testing.T) {
	const user = testkafka.Anonymous
	b := testkafka.Start(t, testkafka.WithACLs())
	w := newTestEnv(t, b)
	read := testkafka.Access{User: user, Topic: w.topic("a"), Operation: kadm.OpRead}
	b.Grant(
		testkafka.Access{User: user, Group: "*", Operation: kadm.OpAll},
		testkafka.Access{User: user, Topic: "__", Prefixed: true, Operation: kadm.OpAll},
		testkafka.Access{User: user, Topic: w.topic("d"), Prefixed: true, Operation: kadm.OpAll},
		testkafka.Access{User: user, Topic: w.topic("a"), Operation: kadm.OpWrite},
	)
	w.create("delay", "dlq")
	w.withOrders("a", 200, byLibrdkafka)
	p := w.start()
	w.closeOrders("a", 200)
	require.Eventually(t, func() bool { return p.metric("delay_scheduler_forwarded_records_total") == 200 }, waitTimeout, 50*time.Millisecond)

	require.Empty(t, p.status().Health.Degraded)
	require.NotContains(t, p.logText(t), "partitioner")
	require.Equal(t, "pass: murmur2, because it cannot be read", w.partitionerFindings("--set", "targets.allow="+w.topic("a"))[w.topic("a")])
	b.Grant(read)
	w.requireOursPlaced("a", 200, 200, byJava)
}

// manyTargets returns the lateness of the first timer of each target, and the scheduler's peak memory.
func manyTargets(t *testing.T, targets, orders, size int, config string) (lateness []time.Duration, peak int64) {
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "dlq")
	var names []string
	for i := range targets {
		names = append(names, w.topic("t"+strconv.Itoa(i)))
	}
	created, err := testkafka.Admin(t, w.broker).CreateTopics(t.Context(), orderPartitions, -1, nil, names...)
	require.NoError(t, err)
	require.NoError(t, created.Error())
	client := testkafka.Client(t, w.broker, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(10*time.Millisecond))
	for _, name := range names {
		var records []*kgo.Record
		for i := range orders {
			value := make([]byte, size)
			rand.Read(value)
			records = append(records, &kgo.Record{Topic: name, Key: keyOfOrder(i), Value: value, Partition: byLibrdkafka(keyOfOrder(i))})
		}
		require.NoError(t, client.ProduceSync(t.Context(), records...).FirstErr())
	}
	p := w.start(config)
	var timers []*kgo.Record
	for i := range targets {
		timer := w.later("t"+strconv.Itoa(i), 0)
		timer.Key = keyOfOrder(i)
		timers = append(timers, timer)
	}
	w.produce(timers...)
	require.Eventually(t, func() bool { return p.metric("delay_scheduler_forwarded_records_total") == float64(targets) }, waitTimeout, 100*time.Millisecond)
	peak = p.peak()
	reader := testkafka.Client(t, w.broker, kgo.ConsumeTopics(names...))
	for len(lateness) < targets {
		fetches := reader.PollFetches(t.Context())
		require.NoError(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if due, err := strconv.ParseInt(header(r, "delay-due"), 10, 64); err == nil {
				require.Equal(t, byLibrdkafka(r.Key), r.Partition, r.Topic)
				lateness = append(lateness, r.Timestamp.Sub(time.UnixMilli(due)))
			}
		}
	}
	slices.Sort(lateness)
	return lateness, peak
}

func TestTwoHundredTargetsAreSampledPromptly(t *testing.T) {
	lateness, _ := manyTargets(t, 200, 1000, 200, "")
	t.Logf("the timers were late by %v in the median, and by %v at most", lateness[len(lateness)/2], slices.Max(lateness))
	require.Less(t, slices.Max(lateness), 3*time.Second, "0.5 s, and slack for a busy machine")
}

func TestLargeRecordsInTargetsFitTheSidecar(t *testing.T) {
	_, peak := manyTargets(t, 8, 48, 900<<10, "memory: {budget: 37MiB, max_in_flight: 8MiB}")
	t.Logf("peak memory: %d MiB", peak>>20)
	require.Less(t, peak, int64(128<<20))
}
