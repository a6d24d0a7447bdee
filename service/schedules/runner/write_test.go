package runner

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/cluster/setup"
)

// fakeCluster is a producer and a group session. It lists the topic of each written record, and each commit, in events.
type fakeCluster struct {
	kafkaio.Producer
	kafkaio.Session
	failing map[string]*kafkaio.Error
	events  []string
}

func (*fakeCluster) Resolve(context.Context, string) *kafkaio.Error { return nil }

func (c *fakeCluster) Produce(topic string, records []delay.Outgoing) {
	for _, r := range records {
		if c.failing[topic] == nil {
			c.events = append(c.events, topic)
		}
		acknowledge([]kafkaio.Ack{{Tag: r.Tag, Err: c.failing[topic]}})
	}
}

func (c *fakeCluster) Commit(commits []kafkaio.Commit) {
	c.events = append(c.events, "commit")
	commits[0].Done(nil)
}

// oversizeRuns is how many runs of 1 MiB are due in oversizePartition. Together they exceed maxLetterBytes.
const oversizeRuns = 12

func oversizePartition(t *testing.T) (*partition, *fakeCluster) {
	t.Helper()
	c := &fakeCluster{failing: map[string]*kafkaio.Error{"a-delay": {Class: kafkaio.TooLarge, Err: errors.New("too large")}}}
	sources, err := setup.NewSources(config.Default())
	require.NoError(t, err)
	p := &partition{
		clients: &clients{limits: modelLimits, clock: &clock{local: func() time.Time { return time.UnixMilli(epoch) }}, producer: c, metrics: newMetrics()},
		topic:   "a-schedule", source: "a-delay", rules: sources.Of("a-delay").Rules, log: zap.NewNop(), session: c,
	}
	p.reset(spec.WrittenRuns{Time: epoch}, 0)
	for i := range oversizeRuns {
		d := spec.Definition{Name: strconv.Itoa(i), Target: "a", Every: time.Second, Value: make([]byte, 1<<20)}
		out := d.Record("")
		require.Nil(t, p.table.apply(&delay.Record{Offset: int64(i), Key: out.Key, Value: out.Value, Headers: out.Headers}, epoch))
	}
	return p, c
}

func (c *fakeCluster) deadLetters() int {
	return len(slices.DeleteFunc(slices.Clone(c.events), func(e string) bool { return e != "a-dlq" }))
}

func TestRejectedRunIsDeadLetteredBeforeTheCommit(t *testing.T) {
	p, c := oversizePartition(t)
	require.NoError(t, p.advance(t.Context(), epoch, farFuture))
	require.Equal(t, oversizeRuns, c.deadLetters())
	require.Equal(t, "a-dlq", c.events[0])
	require.Equal(t, "commit", c.events[len(c.events)-1])
}

func TestRejectedRunsWaitForFailingDLQWithoutBlockingCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, c := oversizePartition(t)
		c.failing["a-dlq"] = &kafkaio.Error{Class: kafkaio.Transient, Err: errors.New("no leader")}
		require.NoError(t, p.advance(t.Context(), epoch, farFuture))
		require.Contains(t, c.events, "commit")

		delete(c.failing, "a-dlq")
		require.NoError(t, p.sendLetters(t.Context()))
		require.Equal(t, oversizeRuns, c.deadLetters())
	})
}
