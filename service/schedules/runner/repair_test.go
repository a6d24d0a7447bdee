package runner

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
)

func byOperator(out delay.Outgoing, action string) delay.Outgoing {
	return audit.Write(out, audit.Entry{Action: action, By: "ann", At: time.UnixMilli(epoch)})
}

func logOf(records ...delay.Outgoing) (log []delay.Record) {
	for i, r := range records {
		log = append(log, delay.Record{Offset: int64(i), Timestamp: epoch, Key: r.Key, Value: r.Value, Headers: r.Headers})
	}
	return log
}

func tableOf(limits config.Schedules, progress spec.WrittenRuns, log []delay.Record) *table {
	t := newTable(limits, "source", progress)
	for i := range log {
		_ = t.apply(&log[i], log[i].Timestamp)
	}
	return t
}

func tick(name string, changes ...func(*spec.Definition)) delay.Outgoing {
	d := spec.Definition{Name: name, Target: "t", Every: time.Second}
	for _, change := range changes {
		if change != nil {
			change(&d)
		}
	}
	return d.Record("")
}

func paused(d *spec.Definition)  { d.Paused = true }
func invalid(d *spec.Definition) { d.Zone = "Mars/Olympus" }

func TestRecordsBelowAnOlderReleasesCommitAreNotRepaired(t *testing.T) {
	log := logOf(tick("stopped", nil), tick("stopped", invalid), byOperator(tick("resumed", paused), "pause"), tick("resumed", nil))
	for committed, want := range map[int64]counts{0: {valid: 1, paused: 1, refusedChanges: 1}, 2: {invalid: 1, paused: 1}, 4: {invalid: 1, valid: 1}} {
		progress := spec.WrittenRuns{Time: epoch}
		progress.Offsets = progress.OffsetsOr(committed)
		table := tableOf(modelLimits, progress, log)
		require.Equal(t, want, table.counts)
		require.Len(t, table.repairs(), int(4-committed)/2)
	}
}

func TestRepairStatesTheDefinitionAsItWasWritten(t *testing.T) {
	for _, d := range []spec.Definition{
		{Every: 90 * time.Second, Zone: "Asia/Tokyo", Start: epoch - 1, End: epoch, Missed: spec.MissedLatest, Value: []byte{}},
		{Months: 12, Zone: "UTC", Start: epoch, Value: []byte{}},
		{Cron: "@daily", Jitter: 1500 * time.Millisecond, Start: epoch, Paused: true, Value: []byte("v"), Headers: []delay.Header{{Key: []byte("null")}}},
	} {
		d.Name, d.Target = "a", "t"
		repairs := tableOf(modelLimits, spec.WrittenRuns{Time: epoch}, logOf(d.Record(""), tick("a", invalid))).repairs()
		require.Len(t, repairs, 1)
		got, _, err := new(spec.Parser).Parse(&logOf(repairs...)[0])
		require.NoError(t, err)
		require.Equal(t, d, got)
	}
}

func TestChangeBeyondMaxBytesKeepsTheLastVersionAndItsRoom(t *testing.T) {
	size := func(n int) func(*spec.Definition) { return func(d *spec.Definition) { d.Value = make([]byte, n) } }
	log := logOf(tick("a", size(600)), tick("a", size(2000)), tick("b", size(600)))
	table := tableOf(config.Schedules{MaxBytes: 1000}.WithDefaults(), spec.WrittenRuns{Time: epoch}, log)
	require.Equal(t, []string{"a"}, running(table))
	require.Len(t, table.repairs()[0].Value, 600)
}

func TestMirroredRepairAppliesAtOtherOffsets(t *testing.T) {
	log := logOf(byOperator(tick("a", paused), "pause"), tick("a", nil))
	repair := tableOf(modelLimits, spec.WrittenRuns{TopicID: "there", Time: epoch}, log).repairs()[0]
	mirrored := logOf(tick("a", nil), tick("a", nil), tick("a", nil), repair)
	table := newTable(modelLimits, "source", spec.WrittenRuns{TopicID: "here", Time: epoch})
	table.ledger.Watch("a")
	for i := range mirrored {
		require.Nil(t, table.apply(&mirrored[i], epoch))
	}
	require.True(t, table.ledger.PausedByOperator("a"))
}

func TestFailingRepairsAreRepeatedOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		p := &partition{log: zap.NewNop(), clients: &clients{appendTo: func(ctx context.Context, _ string, _ int32, _ []delay.Outgoing) error {
			calls.Add(1)
			<-ctx.Done()
			return errors.New("no answer")
		}}}
		p.table = tableOf(modelLimits, spec.WrittenRuns{Time: epoch}, logOf(tick("a", nil), tick("a", invalid)))
		rounds := func(d time.Duration) {
			for range d / time.Second {
				began := time.Now()
				p.collectRepairs()
				p.startRepairs(t.Context())
				require.Zero(t, time.Since(began), "a round does not wait")
				<-time.After(time.Second)
				synctest.Wait()
			}
		}
		rounds(repairTimeout + repairBackoff)
		require.EqualValues(t, 1, calls.Load())
		require.ErrorContains(t, p.status.get().repairErr, "no answer")
		rounds(time.Second)
		require.EqualValues(t, 2, calls.Load())
		p.stopRepairs()
	})
}

func (f *fixture) append(partition int32, records ...delay.Outgoing) {
	for _, out := range records {
		r := &kgo.Record{Topic: f.name + "-schedule", Partition: partition, Key: out.Key, Value: out.Value}
		for _, h := range out.Headers {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
		}
		testkafka.ProduceTo(f, f.broker, r)
	}
}

// The first runner cannot repair, as without Write or before a crash, and commits past the records.
func TestNextRunnerRepairsWhatTheLastOneCouldNot(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.broker.CreateTopic(f.name+"-schedule", 2, spec.TopicSettings())
		f.broker.CreateTopic(f.name+"-delay", 1, nil)
		f.broker.CreateTopic(f.name+"-dlq", 1, nil)
		other := 1 - delay.Placement{}.Partition([]byte("paused"), 2)
		f.append(other, byOperator(tick("paused", paused), "pause"), tick("typo", nil))
		f.denyRepairs.Store(true)
		stop := f.start()
		f.awaitRun("typo")
		f.append(other, tick("paused", nil), tick("typo", invalid))
		f.awaitTrouble(ReasonRepair, "2 schedules cannot be written again")
		f.await("-dlq", keyIs("typo"))
		f.awaitRun("typo")
		stop()

		f.start()
		f.awaitTrouble(ReasonRepair, "2 schedules cannot be written again")
		f.denyRepairs.Store(false)
		var repairs []string
		f.awaitEach("-schedule", func(r *kgo.Record) bool {
			if r.Offset > 3 && r.Value != nil && header(r, "delay-change") != "" {
				require.Equal(f, other, r.Partition)
				repairs = append(repairs, string(r.Key)+" "+header(r, "schedule-paused"))
			}
			return len(repairs) == 2
		})
		require.ElementsMatch(f, []string{"paused true", "typo "}, repairs)
		require.Eventually(f, func() bool {
			troubles := f.runner.Troubles()
			return len(troubles) == 1 && troubles[0].Reason == ReasonInvalid
		}, testkafka.Timeout, 50*time.Millisecond)

		now := time.Now().UnixMilli()
		var times []int64
		for _, r := range f.await("-delay", func(r *kgo.Record) bool { return scheduleTime(r) > now }) {
			require.Equal(f, "typo", string(r.Key))
			times = append(times, scheduleTime(r))
		}
		slices.Sort(times)
		for i, at := range times {
			require.Equal(f, times[0]+int64(i)*1000, at)
		}
		require.Len(f, f.await("-dlq", keyIs("typo")), 1)
	})
}

// awaitEach is like await, but shows each record to done only once.
func (f *fixture) awaitEach(suffix string, done func(*kgo.Record) bool) {
	seen := map[string]bool{}
	f.await(suffix, func(r *kgo.Record) bool {
		position := strconv.Itoa(int(r.Partition)) + "/" + strconv.FormatInt(r.Offset, 10)
		again := seen[position]
		seen[position] = true
		return !again && done(r)
	})
}

func TestLateRepairIsIgnoredAfterCompactionOfItsCause(t *testing.T) {
	pause := logOf(byOperator(tick("a", paused), "pause"))[0]
	log := logOf(tick("a", nil), spec.Restore(&pause, "id", 5))
	log[0].Offset, log[1].Offset = 10, 11

	table := tableOf(modelLimits, spec.WrittenRuns{TopicID: "id", Time: epoch}, log)

	require.Equal(t, counts{valid: 1}, table.counts)
	require.Len(t, table.repairs(), 1)
}
