package runner

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/progress"
	"delay-scheduler/service/cluster/setup"
)

// withCheckpoint runs the group "-a" with a progress topic, and stops it cleanly.
func (f *fixture) withCheckpoint() {
	f.withTick()
	f.config.Progress.Topic = f.name + "-progress"
	f.broker.CreateTopic(f.config.ProgressTopic(), 2, testkafka.LogAppendTime())
	f.runAs("-a")
	require.True(f, f.runner.Restorable())
}

// runUnnoticed runs a member that neither withdraws nor writes a checkpoint.
func (f *fixture) runUnnoticed() {
	usual := f.config.Progress.Topic
	f.config.Progress.Topic = usual + "-missing"
	f.runAs("-a")
	f.config.Progress.Topic = usual
}

func (f *fixture) checkpoint() progress.ScheduleCheckpoint {
	admin, err := setup.Admin(f.config)
	require.NoError(f, err)
	defer admin.Close()
	found, err := progress.FindScheduleCheckpoints(f.Context(), f.config, admin, f.name+"-schedule", 0)
	require.NoError(f, err)
	return found[0]
}

func (f *fixture) writeRun(name string, at int64, more ...kgo.RecordHeader) {
	headers := append(more, kgo.RecordHeader{Key: "schedule-time", Value: strconv.AppendInt(nil, at, 10)})
	testkafka.ProduceTo(f, f.broker, &kgo.Record{Topic: f.name + "-delay", Key: []byte(name), Headers: headers})
}

// onFake is eachDelivery for a test that needs a broker with faults.
func onFake(t *testing.T, test func(*fixture, *testkafka.FakeCluster)) {
	t.Parallel()
	b := testkafka.Fake(t, kfake.NumBrokers(1))
	test(newFixture(t, b, "at-least-once"), b)
}

func TestLostCommitIsRestoredFromItsCheckpoint(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withCheckpoint()
		f.deleteCommit()
		f.writeRun("of another partition", time.Now().Add(time.Hour).UnixMilli())
		f.requireEveryRun("-a")
	})
}

func TestCheckpointIsRestoredAfterRetentionHasEmptiedTheSource(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withCheckpoint()
		stopped, err := spec.ReadProgress(f.checkpoint().Metadata, f.checkpoint().TopicID.String())
		require.NoError(f, err)
		f.deleteCommit()
		f.deleteRuns()
		times, gap := f.runAs("-a")
		require.Empty(f, gap)
		require.Equal(f, stopped.Time/1000*1000+1000, times[0])
		require.EqualValues(f, len(times)-1, (times[len(times)-1]-times[0])/1000)
	})
}

func TestCheckpointThatMayBeOutdatedIsNotUsed(t *testing.T) {
	for name, after := range map[string]func(*fixture){
		"later runs":         func(f *fixture) { f.runUnnoticed(); f.deleteCommit() },
		"deleted later runs": func(f *fixture) { f.runUnnoticed(); f.deleteCommit(); f.deleteRuns() },
		"another group id":   func(f *fixture) { f.deleteCommit(); f.runAs("-b"); f.deleteCommit(); f.deleteRuns() },
		"reset by hand":      func(f *fixture) { f.setCommit("") },
		"mirrored commit":    func(f *fixture) { f.setCommit((&spec.WrittenRuns{TopicID: "other", Began: 1, Time: 1}).Encode()) },
		"recreated source": func(f *fixture) {
			f.deleteCommit()
			f.recreate("-delay", nil)
			testkafka.ProduceTo(f, f.broker, testkafka.Numbered(f.name+"-delay", 0, 0, 100)...)
		},
		"recreated schedule topic": func(f *fixture) {
			f.deleteCommit()
			f.recreate("-schedule", spec.TopicSettings())
			f.setTick(0, "tick")
		},
		"trigger": func(f *fixture) {
			f.deleteCommit()
			f.writeRun("tick", time.Now().UnixMilli()/1000*1000+5001, kgo.RecordHeader{Key: "delay-change", Value: []byte("{}")})
		},
		"first run before the commit's time": func(f *fixture) {
			f.deleteCommit()
			f.set(0, "new", "", "24h")
			f.writeRun("new", time.Now().Add(-time.Hour).UnixMilli())
		},
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(f *fixture, _ *testkafka.FakeCluster) {
				f.withCheckpoint()
				after(f)
				began := time.Now().Add(f.skew).UnixMilli()
				times, gap := f.runAs("-a")
				require.Contains(f, gap, "no usable commit")
				madeUp := func(at int64) bool { return at > began-30_000 && at < began }
				require.False(f, slices.ContainsFunc(times, madeUp))
			})
		})
	}
}

func (f *fixture) recreate(suffix string, settings map[string]string) {
	_, err := testkafka.Admin(f, f.broker).DeleteTopic(f.Context(), f.name+suffix)
	require.NoError(f, err)
	f.broker.CreateTopic(f.name+suffix, 1, settings)
}

func TestOldRunThatIsPutOffLeavesCheckpointUsable(t *testing.T) {
	onFake(t, func(f *fixture, _ *testkafka.FakeCluster) {
		f.withCheckpoint()
		f.deleteCommit()
		f.writeRun("tick", time.Now().Add(-time.Hour).UnixMilli())
		began := time.Now().Add(f.skew).UnixMilli()
		times, gap := f.runAs("-a")
		require.Empty(f, gap)
		require.Contains(f, times, began/1000*1000-30_000)
	})
}

func TestStartWithdrawsCheckpoint(t *testing.T) {
	onFake(t, func(f *fixture, _ *testkafka.FakeCluster) {
		f.withCheckpoint()
		require.NotEmpty(f, f.checkpoint().Metadata)
		f.start()
		require.Eventually(f, func() bool { return f.checkpoint().Metadata == "" }, testkafka.Timeout, 50*time.Millisecond)
	})
}

func TestFailingProgressTopicStopsNoRun(t *testing.T) {
	for name, code := range map[string]*kerr.Error{"forbidden": kerr.TopicAuthorizationFailed, "down": kerr.NotEnoughReplicas} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(f *fixture, b *testkafka.FakeCluster) {
				f.withCheckpoint()
				writes := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: f.config.ProgressTopic(), Err: code, Count: 1 << 20})
				f.requireEveryRun("-a")
				require.Positive(f, writes.Hits())
				require.False(f, f.runner.Restorable())

				f.deleteCommit()
				_, gap := f.runAs("-a")
				require.NotEmpty(f, gap)
			})
		})
	}
}

func TestSearchForCheckpointOutlastsFailedRequests(t *testing.T) {
	onFake(t, func(f *fixture, b *testkafka.FakeCluster) {
		f.withCheckpoint()
		f.deleteCommit()
		reads := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Topic: f.config.ProgressTopic(), Err: kerr.UnknownServerError, Count: 4})
		f.requireEveryRun("-a")
		require.EqualValues(f, 4, reads.Hits())
	})
}

// A member that stops before it has compared its commit with the other groups' must not pair it with the source's new end.
func TestOldCommitGetsNoNewCheckpoint(t *testing.T) {
	onFake(t, func(f *fixture, _ *testkafka.FakeCluster) {
		f.withCheckpoint()
		before := f.checkpoint()
		f.runAs("-b")
		f.config.Group.ID = f.name + "-a"
		testkafka.SetTopicConfig(f.T, f.broker, f.name+"-schedule", "message.timestamp.type", "CreateTime")
		stop := f.start()
		f.awaitTrouble(ReasonTopic, "no runs are written")
		stop()
		require.Equal(f, before, f.checkpoint())
		require.False(f, f.runner.Restorable())
	})
}

func TestLongStopReportsGapOnlyIfCompactionMayHaveRemovedRuns(t *testing.T) {
	for name, c := range map[string]struct{ rewritten, compacted, expired, gap bool }{
		"unchanged":               {compacted: true, expired: true},
		"rewritten":               {rewritten: true, expired: true},
		"compacted":               {rewritten: true, compacted: true, expired: true, gap: true},
		"compacted with a commit": {rewritten: true, compacted: true, gap: true},
	} {
		t.Run(name, func(t *testing.T) {
			onFake(t, func(f *fixture, b *testkafka.FakeCluster) {
				f.withCheckpoint()
				testkafka.SetTopicConfig(f.T, f.broker, f.name+"-schedule", "min.compaction.lag.ms", "0")
				stopped, err := spec.ReadProgress(f.checkpoint().Metadata, f.checkpoint().TopicID.String())
				require.NoError(f, err)
				require.Eventually(f, func() bool { return time.Now().UnixMilli() > stopped.Time }, testkafka.Timeout, 50*time.Millisecond)
				if c.rewritten {
					f.setTick(0, "tick")
					f.setTick(0, "tick")
				}
				if c.compacted {
					b.Compact()
				}
				if c.expired {
					f.deleteCommit()
				}
				f.skew = 8 * 24 * time.Hour
				began := time.Now().Add(f.skew).UnixMilli()
				times, gap := f.runAs("-a")
				require.Contains(f, times, began/1000*1000-100_000, "the other missed runs are sent")
				if c.gap {
					require.Contains(f, gap, "compacted")
				} else {
					require.Empty(f, gap)
				}
			})
		})
	}
}
