package runner

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// withTick creates the topics, and a schedule that runs every second and makes up for all missed runs.
func (f *fixture) withTick() {
	f.broker.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
	f.broker.CreateTopic(f.name+"-delay", 1, nil)
	f.config.Schedules.MissedAfter = 2 * time.Second
	f.setTick(0, "tick")
}

func (f *fixture) setTick(partition int32, name string) {
	testkafka.ProduceTo(f, f.broker, &kgo.Record{Topic: f.name + "-schedule", Partition: partition, Key: []byte(name), Value: []byte{}, Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("t")}, {Key: "schedule-every", Value: []byte("1s")}, {Key: "schedule-missed", Value: []byte("all")},
	}})
}

// runAs runs a group until it has written a new run. It returns the times of all runs in the source, and the detail of the gap
// that the runner reports. The next runner's clock is a minute later, as after a downtime.
func (f *fixture) runAs(group string) (times []int64, gap string) {
	f.config.Group.ID = f.name + group
	stop := f.start()
	later := time.Now().Add(f.skew).UnixMilli() + lead
	timeOf := func(r *kgo.Record) int64 {
		at, _ := strconv.ParseInt(header(r, "schedule-time"), 10, 64)
		return at
	}
	for _, r := range f.await("-delay", func(r *kgo.Record) bool { return timeOf(r) > later }) {
		if string(r.Key) == "tick" {
			times = append(times, timeOf(r))
		}
	}
	troubles := f.runner.Troubles()
	if i := slices.IndexFunc(troubles, func(t kafkaio.Trouble) bool { return t.Reason == ReasonGap }); i >= 0 {
		gap = troubles[i].Detail
	}
	stop()
	f.skew += time.Minute
	slices.Sort(times)
	require.Equal(f, slices.Compact(slices.Clone(times)), times, "a run is repeated")
	return times, gap
}

func (f *fixture) requireEveryRun(group string) {
	times, gap := f.runAs(group)
	require.EqualValues(f, len(times)-1, (times[len(times)-1]-times[0])/1000, "runs are missing")
	require.Empty(f, gap)
}

// deleteCommit has the effect of the commit's expiry.
func (f *fixture) deleteCommit() {
	_, err := testkafka.Admin(f, f.broker).DeleteGroup(f.Context(), f.config.ScheduleGroup())
	require.NoError(f, err)
}

func (f *fixture) setCommit(metadata string) {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: f.name + "-schedule", LeaderEpoch: -1, Metadata: metadata})
	require.NoError(f, testkafka.Admin(f, f.broker).CommitAllOffsets(f.Context(), f.config.ScheduleGroup(), offsets))
}

func (f *fixture) deleteRuns() {
	ends, err := testkafka.Admin(f, f.broker).ListEndOffsets(f.Context(), f.name+"-delay")
	require.NoError(f, err)
	testkafka.DeleteRecords(f.T, f.broker, f.name+"-delay", ends[f.name+"-delay"][0].Offset)
}

func TestDecideStart(t *testing.T) {
	at := func(ms int64) *spec.WrittenRuns { return &spec.WrittenRuns{Time: ms} }
	other := &otherCommit{WrittenRuns: at(50)}
	for name, c := range map[string]struct {
		evidence
		want startAction
	}{
		"own commit":                      {evidence{own: at(50)}, resumeOwn},
		"own commit after a copy":         {evidence{own: at(50), other: other}, resumeOwn},
		"own commit is outdated":          {evidence{own: at(40), other: other}, resumeOther},
		"renamed":                         {evidence{other: other, lastDue: 90, lastRun: 50, complete: true}, resumeOther},
		"renamed, with later runs":        {evidence{other: other, lastDue: 90, lastRun: 60, complete: true}, beginWithGap},
		"renamed, and the source unknown": {evidence{other: other, lastDue: 90}, beginWithGap},
		"expired":                         {evidence{lastDue: 90, lastRun: 50, complete: true}, beginWithGap},
		"expired, and the runs deleted":   {evidence{lastDue: 90}, beginWithGap},
		"expired, and nothing due since":  {evidence{lastDue: 50, lastRun: 50}, beginNow},
		"expired before the first run":    {evidence{lastDue: 90, complete: true, aged: true}, beginWithGap},
		"reset, and no run in the source": {evidence{foreign: true, lastDue: 90, complete: true}, beginWithGap},
		"new partition":                   {evidence{lastDue: 90, complete: true, owedFrom: 80}, beginEarlier},
		"new partition, source unknown":   {evidence{lastDue: 90, owedFrom: 80}, beginWithGap},
		"first start":                     {evidence{lastDue: 90, complete: true}, beginNow},
		"first start before a run is due": {evidence{}, beginNow},
	} {
		require.Equal(t, c.want, decideStart(&c.evidence), name)
	}
}

func TestRunsThatALostCommitLeavesOutAreReported(t *testing.T) {
	for name, lose := range map[string]func(*fixture){
		"expired":        (*fixture).deleteCommit,
		"reset by hand":  func(f *fixture) { f.setCommit("") },
		"other topic id": func(f *fixture) { f.setCommit((&spec.WrittenRuns{TopicID: "other", Began: 1, Time: 1}).Encode()) },
	} {
		t.Run(name, func(t *testing.T) {
			eachDelivery(t, func(f *fixture) {
				f.withTick()
				f.runAs("-a")
				lose(f)
				times, gap := f.runAs("-a")
				last := times[0]
				for slices.Contains(times, last+1000) {
					last += 1000
				}
				require.Contains(f, gap, "after "+time.UnixMilli(last).UTC().Format(time.RFC3339))
				require.Contains(f, gap, "scheduler schedules trigger")
			})
		})
	}
}

func TestGapIsReportedWithoutRunsInTheSourceAndAfterARestart(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withTick()
		f.runAs("-a")
		f.deleteCommit()
		f.deleteRuns()
		_, gap := f.runAs("-a")
		require.Contains(f, gap, "may be missing")
		_, again := f.runAs("-a")
		require.Equal(f, gap, again)
	})
}

func TestGapIsReportedIfACommitMayHaveExpiredBeforeTheFirstRun(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withTick()
		f.skew = 8 * 24 * time.Hour
		_, gap := f.runAs("-a")
		require.Contains(f, gap, "runs up to ")
	})
}

func TestQuickRestartWithoutCommitRepeatsNoRunThatWasWrittenAhead(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withTick()
		f.runAs("-a")
		f.deleteCommit()
		f.skew = 0
		f.runAs("-a")
	})
}

func TestLastRunIsFoundBehindLaterRecords(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withTick()
		f.runAs("-a")
		f.deleteCommit()
		testkafka.ProduceTo(f, f.broker, testkafka.Numbered(f.name+"-delay", 0, 0, 4*searchWindow)...)
		_, gap := f.runAs("-a")
		require.Contains(f, gap, "runs after ")
	})
}

func TestRenamedGroupContinuesTheRunsThereAndBack(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withTick()
		f.runAs("-a")
		f.requireEveryRun("-b")
		f.requireEveryRun("-a")
	})
}

func TestStaleCommitOfAnotherGroupRepeatsNoRun(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withTick()
		f.runAs("-a")
		f.runAs("-b")
		f.deleteCommit()
		_, gap := f.runAs("-b")
		require.NotEmpty(f, gap)
	})
}

func TestFirstStartHasNoEarlierRunsAndReportsNothing(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withTick()
		at := []byte(fmt.Sprint(time.Now().UnixMilli()))
		testkafka.ProduceTo(f, f.broker, &kgo.Record{Topic: f.name + "-delay", Key: []byte("of another partition"), Headers: []kgo.RecordHeader{{Key: "schedule-time", Value: at}}})
		f.skew = time.Minute
		began := time.Now().Add(f.skew).UnixMilli()
		times, gap := f.runAs("-a")
		require.Greater(f, times[0], began)
		require.Empty(f, gap)
	})
}

func TestScheduleInAddedPartitionGetsItsFirstRuns(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.withTick()
		f.runAs("-a")
		f.broker.AddPartitions(f.name+"-schedule", 2)
		f.setTick(1, "added")
		written := time.Now().UnixMilli()
		f.start() // by its clock, a minute later
		isAdded := func(r *kgo.Record) bool { return string(r.Key) == "added" }
		runs := f.await("-delay", isAdded)
		first, err := strconv.ParseInt(header(runs[slices.IndexFunc(runs, isAdded)], "schedule-time"), 10, 64)
		require.NoError(f, err)
		require.LessOrEqual(f, first, written+1000)
	})
}

func TestRenamedGroupContinuesTheRunsAfterFailedLookups(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		b := testkafka.Fake(f, kfake.NumBrokers(1))
		f.broker = b
		f.config.Kafka.Brokers = b.Addrs()
		f.withTick()
		f.runAs("-a")
		groups := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetFetch}, Group: f.config.ScheduleGroup(), Err: kerr.CoordinatorLoadInProgress, Count: 2})
		source := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Topic: f.name + "-delay", Err: kerr.UnknownServerError, Count: 4})
		f.requireEveryRun("-b")
		require.EqualValues(f, 6, groups.Hits()+source.Hits())
	})
}

// subscribe writes a schedule whose start, and so its first run, is half a minute old.
func (f *fixture) subscribe(name string) {
	start := strconv.AppendInt(nil, time.Now().Add(-30*time.Second).UnixMilli(), 10)
	testkafka.ProduceTo(f, f.broker, &kgo.Record{Topic: f.name + "-schedule", Key: []byte(name), Value: []byte{}, Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("t")}, {Key: "schedule-every", Value: []byte("720h")}, {Key: "schedule-start", Value: start},
	}})
}

// runUntilFirstRun runs a group until it has written and committed a schedule's first run.
func (f *fixture) runUntilFirstRun(group, name string) {
	f.config.Group.ID = f.name + group
	stop := f.start()
	f.subscribe(name)
	f.await("-delay", func(r *kgo.Record) bool { return string(r.Key) == name })
	stop()
}

func TestFirstRunBeforeTheLastRunIsNotLeftOutInSilence(t *testing.T) {
	onFake(t, func(f *fixture, b *testkafka.FakeCluster) {
		b.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
		b.CreateTopic(f.name+"-delay", 1, nil)
		f.set(0, "other", "", "87600h")
		f.writeRun("other", time.Now().Add(-time.Second).UnixMilli())
		f.subscribe("late")
		f.start()
		f.awaitTrouble(ReasonGap, "may be missing")
	})
}

func TestStaleCommitOfAnotherGroupRepeatsNoFirstRun(t *testing.T) {
	onFake(t, func(f *fixture, b *testkafka.FakeCluster) {
		b.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
		b.CreateTopic(f.name+"-delay", 1, nil)
		f.runUntilFirstRun("-a", "first")
		f.runUntilFirstRun("-b", "second")
		f.deleteCommit()
		f.start()
		f.set(0, "tick", "", "1s")
		runs := f.await("-delay", func(r *kgo.Record) bool { return string(r.Key) == "tick" })
		require.Len(f, slices.DeleteFunc(runs, func(r *kgo.Record) bool { return string(r.Key) != "second" }), 1)
	})
}
