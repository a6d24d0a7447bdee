package admin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cluster/setup"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/kafka"
	"delay-scheduler/offset"
)

func TestCopyLeavesAPartitionWhoseRecordsItCannotRead(t *testing.T) {
	t.Parallel()
	fake := testkafka.Fake(t)
	g := newGroups(t, fake)
	g.commitUnordered()
	g.commit(g.a.Group.ID, g.source, 1, kafka.Committed{Metadata: offset.Candidate})
	before := g.committed(g.b.Group.ID, g.source)[0]
	require.Zero(t, g.plan(g.a, g.b).Conflicts(), "the records order the commits")

	fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: g.source, Err: kerr.TopicAuthorizationFailed, Count: -1})
	plan := g.copy(g.a, g.b)

	require.Equal(t, 1, plan.Conflicts())
	require.Regexp(t, "cannot read "+g.source+"/0 to find out which group is further: .*not authorized", strings.Join(plan.Warnings, "\n"))
	require.Equal(t, map[int32]kafka.Committed{0: before, 1: {Metadata: offset.Candidate}}, g.committed(g.b.Group.ID, g.source))
}

// commitUnordered gives both groups the same progress in partition 0, with different due-time cutoffs. The record that was sent last is
// below the watermark, and only the old group has read it.
func (g *groups) commitUnordered() {
	sources, err := setup.NewSources(g.a)
	require.NoError(g, err)
	written := time.Now().Add(-time.Minute)
	lane := offset.LaneOf("orders")
	var due []int64
	for _, wait := range []time.Duration{time.Second, time.Hour, 0} {
		testkafka.ProduceTo(g, g.broker, &kgo.Record{Topic: g.source, Timestamp: written, Headers: []kgo.RecordHeader{
			{Key: delay.HeaderTargetTopic, Value: []byte("orders")},
			{Key: delay.HeaderDelayMS, Value: fmt.Append(nil, wait.Milliseconds())},
		}})
		due = append(due, written.Add(wait).UnixMilli())
	}
	commit := func(group string, from int64, sent ...int64) {
		tracker := offset.New(offset.Options{TopicID: g.ids[g.source], Start: from, Nonce: 1, Fingerprint: sources.Of(g.source).Fingerprint})
		for at := from; at < int64(len(due)); at++ {
			tracker.Read(at, due[at], lane, false)
		}
		for _, at := range sent {
			tracker.Due(at, due[at], lane)
			tracker.Complete(at, due[at], lane)
		}
		e := tracker.Encode(4096)
		g.commit(group, g.source, 0, kafka.Committed{Offset: e.Offset, Metadata: e.Metadata})
	}
	commit(g.a.Group.ID, 0, 2, 0)
	commit(g.b.Group.ID, 1, 2)
}
