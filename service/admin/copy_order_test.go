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

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

func TestCopyLeavesAPartitionWhoseRecordsItCannotRead(t *testing.T) {
	t.Parallel()
	fake := testkafka.Fake(t)
	g := newGroups(t, fake)
	g.commitUnordered()
	g.commit(g.a.Group.ID, g.source, 1, connection.Committed{Metadata: offset.Candidate})
	before := g.committed(g.b.Group.ID, g.source)[0]
	require.Zero(t, g.plan(g.a, g.b).Conflicts(), "the records order the commits")

	fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: g.source, Err: kerr.TopicAuthorizationFailed, Count: -1})
	plan := g.copy(g.a, g.b)

	require.Equal(t, 1, plan.Conflicts())
	require.Contains(t, plan.Partitions[0].Detail, "a start can repeat them")
	require.Regexp(t, "cannot read "+g.source+"/0 to find out which group is further: .*not authorized", strings.Join(plan.Warnings, "\n"))
	require.Equal(t, map[int32]connection.Committed{0: before, 1: {Metadata: offset.Candidate}}, g.committed(g.b.Group.ID, g.source))
}

func TestCheckReadsTheRecordsIfCommitsDoNotShowWhichGroupIsFurther(t *testing.T) {
	withGroups(t, func(g *groups) {
		g.commitUnordered()
		require.Empty(g, g.startWarnings(g.a))
		require.Empty(g, g.startWarnings(g.b))
	})
}

func TestCheckAnnouncesAHoldIfARecordShowsThatAnotherGroupIsFurther(t *testing.T) {
	withGroups(t, func(g *groups) {
		commit := g.produceDelayed(time.Second, time.Hour, 0, 0)
		commit(g.a.Group.ID, 0, 2, 0)
		commit(g.b.Group.ID, 1, 2, 3)

		require.Regexp(g, "partitions 0 will hold .*"+g.b.Group.ID+`" has continued`, g.startWarnings(g.a))
		require.Empty(g, g.startWarnings(g.b))
	})
}

func TestCheckSaysThatAHoldIsPossibleIfItCannotReadTheRecords(t *testing.T) {
	t.Parallel()
	fake := testkafka.Fake(t)
	g := newGroups(t, fake)
	g.commitUnordered()
	fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: g.source, Err: kerr.TopicAuthorizationFailed, Count: -1})

	require.Regexp(t, "partitions 0 may hold .*not authorized", g.startWarnings(g.b))
}

// startWarnings returns what check says about the start of the source's partitions.
func (g *groups) startWarnings(c *config.Config) (found string) {
	findings, err := Check(g.Context(), c)
	require.NoError(g, err)
	for _, f := range findings {
		if f.ID == preflight.IDStart {
			found += f.Found
		}
	}
	return found
}

// commitUnordered gives both groups the same progress in partition 0, with different due-time cutoffs. The record that was sent last is
// below the watermark, and only the old group has read it.
func (g *groups) commitUnordered() {
	commit := g.produceDelayed(time.Second, time.Hour, 0)
	commit(g.a.Group.ID, 0, 2, 0)
	commit(g.b.Group.ID, 1, 2)
}

// produceDelayed writes a minute-old record for each delay. commit stores the predicted commit of a group that has read from an offset,
// and has sent some records.
func (g *groups) produceDelayed(waits ...time.Duration) (commit func(group string, from int64, sent ...int64)) {
	sources, err := setup.NewSources(g.a)
	require.NoError(g, err)
	written := time.Now().Add(-time.Minute)
	lane := offset.LaneOf("orders")
	var due []int64
	for _, wait := range waits {
		testkafka.ProduceTo(g, g.broker, &kgo.Record{Topic: g.source, Timestamp: written, Headers: []kgo.RecordHeader{
			{Key: delay.HeaderTargetTopic, Value: []byte("orders")},
			{Key: delay.HeaderDelayMS, Value: fmt.Append(nil, wait.Milliseconds())},
		}})
		due = append(due, written.Add(wait).UnixMilli())
	}
	return func(group string, from int64, sent ...int64) {
		tracker := offset.New(offset.Options{TopicID: g.ids[g.source], Start: from, Nonce: 1, Fingerprint: sources.Of(g.source).Fingerprint})
		for at := from; at < int64(len(due)); at++ {
			tracker.Read(at, due[at], lane, false)
		}
		for _, wait := range []time.Duration{0, time.Second} {
			for at := from; at < int64(len(due)); at++ {
				if waits[at] == wait {
					tracker.Due(at, due[at])
				}
			}
		}
		for _, at := range sent {
			tracker.Complete(at, due[at])
		}
		e := testcommit.Predicted(g, tracker)
		g.commit(group, g.source, 0, connection.Committed{Offset: e.Offset, Metadata: e.Metadata})
	}
}
