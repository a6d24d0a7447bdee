package cases

import (
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testkafka"
)

func TestTemporaryFaultsHoldNothing(t *testing.T) {
	t.Parallel()
	b := testkafka.Start(t, testkafka.WithProxy())
	for name, test := range map[string]func(*testing.T, *deployment, *testkafka.Proxy){
		"members start during each other's searches": membersStartInTurn,
		"connections close":                          connectionsCloseDuringSearch,
		"full progress topic":                        fullProgressTopicIsSlow,
		"slow search for groups":                     keptPartitionIgnoresSlowSearch,
		"recreated source without topic ids":         recreatedWithoutTopicIDs,
	} {
		t.Run(name, func(t *testing.T) {
			defer b.Proxy(0).Resume()
			defer b.Proxy(0).Play(nil)
			w := newTestEnv(t, b)
			w.create("delay", "a", "dlq")
			test(t, &deployment{testEnv: w, delivery: "at-least-once", group: w.name}, b.Proxy(0))
		})
	}
}

func (d *deployment) progressTopic() string {
	c := config.Default()
	c.Group.ID = d.group
	return c.ProgressTopic()
}

// runOnEmpty starts a scheduler that names its empty source, and waits for its first commit.
func (d *deployment) runOnEmpty() *process {
	d.t.Helper()
	p := d.start(append(d.settings(), fmt.Sprintf("sources:\n  - topics: [%s]", d.topic("delay")))...)
	require.Eventually(d.t, func() bool {
		parts := p.status().Partitions
		return len(parts) == 1 && parts[0].Progress == "exact"
	}, waitTimeout, 20*time.Millisecond)
	return p
}

func (d *deployment) produceDue(partition int32) {
	r := d.later("a", 0)
	r.Partition = partition
	testkafka.ProduceTo(d.t, d.broker, r)
}

// requireNoHold waits for n deliveries, and requires that no member has held a record or warned of duplicates.
func (d *deployment) requireNoHold(n int, members ...*process) {
	d.t.Helper()
	d.exactly("a", n, waitTimeout, 200*time.Millisecond)
	for _, p := range members {
		p.ready()
		p.awaitDegraded("lookup", false)
		log, err := os.ReadFile(p.log)
		require.NoError(d.t, err)
		require.NotRegexp(d.t, `they are held|will hold|may be duplicates|not in the group`, string(log))
	}
}

func membersStartInTurn(t *testing.T, d *deployment, proxy *testkafka.Proxy) {
	d.broker.AddPartitions(d.topic("delay"), 12)
	d.fillProgressTopic(1000, 10)
	for partition := range int32(12) {
		d.produceDue(partition)
	}
	proxy.Delay(100 * time.Millisecond)
	var members []*process
	for range 6 {
		members = append(members, d.startUnready())
		wait.Sleep(t.Context(), 500*time.Millisecond) // the pace of the rollout
	}
	d.requireNoHold(12, members...)
}

// fillProgressTopic creates the progress topic with n records that are no checkpoints.
func (d *deployment) fillProgressTopic(n, size int) {
	d.broker.CreateTopic(d.progressTopic(), 3, testkafka.LogAppendTime())
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: d.progressTopic(), Partition: int32(i % 3), Key: []byte(rand.Text()), Value: make([]byte, size)}
	}
	testkafka.ProduceTo(d.t, d.broker, records...)
}

func connectionsCloseDuringSearch(_ *testing.T, d *deployment, proxy *testkafka.Proxy) {
	var closing atomic.Bool
	progress := d.progressTopic()
	proxy.Play(&testkafka.Service{Before: func(req kmsg.Request) error {
		list, ok := req.(*kmsg.ListOffsetsRequest)
		searches := ok && list.Topics[0].Topic == progress
		if searches && closing.Load() {
			return io.EOF
		}
		return nil
	}})
	p := d.runOnEmpty()
	closing.Store(true)
	d.broker.AddPartitions(d.topic("delay"), 2)
	d.produceDue(1)
	d.awaitStatus("waiting for the search of the progress topic")
	d.produceDue(0)
	d.arrived("a", 1, waitTimeout)
	closing.Store(false)
	d.requireNoHold(2, p)
}

func fullProgressTopicIsSlow(t *testing.T, d *deployment, proxy *testkafka.Proxy) {
	d.fillProgressTopic(30_000, 1500)
	proxy.Play(&testkafka.Service{Before: func(req kmsg.Request) error {
		if req.Key() == kmsg.Fetch.Int16() {
			wait.Sleep(t.Context(), 70*time.Millisecond)
		}
		return nil
	}})
	p := d.runOnEmpty()
	d.broker.AddPartitions(d.topic("delay"), 2)
	d.produceDue(1)
	d.requireNoHold(1, p)
}

func keptPartitionIgnoresSlowSearch(t *testing.T, d *deployment, proxy *testkafka.Proxy) {
	admin := testkafka.Admin(t, d.broker)
	var offsets kadm.Offsets
	offsets.AddOffset(d.topic("a"), 0, 0, -1)
	for i := range 200 {
		require.NoError(t, admin.CommitAllOffsets(t.Context(), fmt.Sprint(d.group, i), offsets))
	}
	var slow atomic.Bool
	proxy.Play(&testkafka.Service{MaxVersions: map[kmsg.Key]int16{kmsg.OffsetFetch: 7}, Before: func(req kmsg.Request) error {
		fetch, ok := req.(*kmsg.OffsetFetchRequest)
		searches := ok && fetch.Group != d.group
		if searches && slow.Load() {
			wait.Sleep(t.Context(), time.Second)
		}
		return nil
	}})
	p := d.runOnEmpty()
	slow.Store(true)
	d.broker.AddPartitions(d.topic("delay"), 2)
	d.produceDue(1)
	require.Eventually(t, func() bool { return len(p.status().Partitions) == 2 }, waitTimeout, 20*time.Millisecond)
	d.produceDue(0)
	d.exactly("a", 1, waitTimeout, time.Second)
	slow.Store(false)
	d.requireNoHold(2, p)
}

func recreatedWithoutTopicIDs(_ *testing.T, d *deployment, proxy *testkafka.Proxy) {
	proxy.Play(&testkafka.Service{MaxVersions: map[kmsg.Key]int16{kmsg.Metadata: 9, kmsg.Fetch: 12}})
	d.produceDue(0)
	d.run(0).stop()
	d.broker.DeleteTopic(d.topic("delay"))
	d.create("delay")
	d.produceDue(0)
	p := d.run(0)
	d.requireNoHold(2, p)

	p.stop()
	d.deleteGroup()
	d.run(1).awaitDegraded("held", true)
}

func TestGroupThatWasTriedOnEmptySourceHoldsNothing(t *testing.T) {
	eachDeployment(t, func(t *testing.T, d *deployment) {
		d.runOnEmpty().stop()
		d.produceMany(3, 0)
		d.group += "-real"
		require.NotContains(t, d.says("check", "-o", "json"), "will hold")
		d.requireNoHold(3, d.run(0))
	})
}
