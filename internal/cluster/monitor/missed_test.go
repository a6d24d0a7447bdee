package monitor

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cluster/sourcelog"
	"delay-scheduler/kafka"
	"delay-scheduler/scheduler"
)

// fakeSource is a topic, and a member that owns its partition 0 and scopes names to the partition.
type fakeSource struct {
	mu      sync.Mutex // guards all fields
	logs    [][]delay.Record
	pending map[string]int64 // the offsets in partition 0, by name
	lagging bool
	revoked bool
	failing bool
	calls   int
	read    int // records
}

func withFakeSource(t *testing.T, partitions int, test func(*testing.T, *fakeSource, func() string)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeSource{logs: make([][]delay.Record, partitions), pending: map[string]int64{}}
		m := &missedMonitor{partitions: f.partitions, holders: f.holders, log: zap.NewNop(), source: func(string) scheduler.Source {
			return scheduler.Source{Rules: &delay.Rules{MaxDelay: 24 * time.Hour}}
		}}
		defer start(t, func(ctx context.Context) { m.run(ctx, f, missedInterval) })()
		test(t, f, func() string {
			<-time.After(2 * (missedInterval + missedSettle))
			synctest.Wait()
			for _, trouble := range m.troubles() {
				require.Equal(t, scheduler.Trouble{Reason: "missed_cancel", Subject: "a-delay", Detail: trouble.Detail}, trouble)
				return trouble.Detail
			}
			return ""
		})
	})
}

func (f *fakeSource) do(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

// write appends a cancel or a named record that is due in an hour.
func (f *fakeSource) write(partition int32, header, key, name string) {
	<-time.After(time.Millisecond)
	f.do(func() {
		at := int64(len(f.logs[partition]))
		f.logs[partition] = append(f.logs[partition], delay.Record{
			Topic: "a-delay", Partition: partition, Offset: at, Timestamp: time.Now().UnixMilli(), Key: []byte(key), Headers: []delay.Header{
				{Key: []byte(header), Value: []byte(name)}, {Key: []byte("target-topic"), Value: []byte("a")}, {Key: []byte("delay-ms"), Value: []byte("3600000")},
			},
		})
		if partition != 0 {
			return
		}
		if delete(f.pending, name); header == delay.HeaderDelayName {
			f.pending[name] = at
		}
	})
}

func (f *fakeSource) partitions(yield func(scheduler.PartitionStatus) bool) {
	f.do(func() {
		st := scheduler.PartitionStatus{Topic: "a-delay", NameBytes: int64(len(f.pending)), Position: int64(len(f.logs[0]))}
		if f.lagging {
			st.Position--
		}
		if !f.revoked {
			yield(st)
		}
	})
}

func (f *fakeSource) holders(_ context.Context, _ string, _ int32, names []scheduler.KeyedName) (offsets []int64) {
	f.do(func() {
		for _, n := range names {
			at, found := f.pending[string(n.Name)]
			if !found {
				at = -1
			}
			offsets = append(offsets, at)
		}
	})
	return offsets
}

func (f *fakeSource) bounds(context.Context, []string) (map[string]map[int32]kafka.Bounds, error) {
	all := map[int32]kafka.Bounds{}
	f.do(func() {
		f.calls++
		for p, log := range f.logs {
			all[int32(p)] = kafka.Bounds{End: int64(len(log)), Stable: int64(len(log))}
		}
	})
	return map[string]map[int32]kafka.Bounds{"a-delay": all}, nil
}

func (f *fakeSource) progress(context.Context, scheduler.Source, delay.Position) sourcelog.Progress {
	return sourcelog.Unlisted{}
}

func (f *fakeSource) sample(_ context.Context, _ string, partition int32, from, below int64, yield func(*delay.Record)) (err error) {
	f.do(func() {
		if f.failing {
			err = errors.New("no leader")
			return
		}
		for at := from; at < below; at++ {
			f.read++
			yield(&f.logs[partition][at])
		}
	})
	return err
}

func (*fakeScheduler) Holders(context.Context, string, int32, []scheduler.KeyedName) []int64 {
	return nil
}

func TestCancelOutsideItsRecordsPartitionRaisesAlert(t *testing.T) {
	for name, end := range map[string]func(*fakeSource){
		"cancelled": func(f *fakeSource) { f.write(0, delay.HeaderDelayCancel, "k", "n") },
		"replaced":  func(f *fakeSource) { f.write(0, delay.HeaderDelayName, "k", "n") },
		"revoked":   func(f *fakeSource) { f.do(func() { f.revoked = true }) },
	} {
		for header, what := range map[string]string{delay.HeaderDelayCancel: "cancel", delay.HeaderDelayName: "replacement"} {
			withFakeSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
				f.write(0, delay.HeaderDelayName, "other", "other")
				f.write(0, delay.HeaderDelayName, "k", "n")
				f.write(2, header, "k", "n")
				require.Contains(t, detail(), "the "+what+" at a-delay/2/0 was meant for a-delay/0/1, which is still pending")
				end(f)
				require.Empty(t, detail(), name)
			})
		}
	}
}

func TestMissedCancelAlertEndsTenMinutesAfterRecordIsSent(t *testing.T) {
	for _, others := range []int{0, 1} {
		withFakeSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
			for range others {
				f.write(0, delay.HeaderDelayName, "other", "other")
			}
			f.write(0, delay.HeaderDelayName, "k", "n")
			f.write(1, delay.HeaderDelayCancel, "k", "n")
			<-time.After(time.Hour)
			f.do(func() { delete(f.pending, "n") })
			require.Contains(t, detail(), "may have been sent")
			<-time.After(missedReportedFor)
			require.Empty(t, detail())
		})
	}
}

func TestCancelMeantForNoPendingRecordRaisesNoAlert(t *testing.T) {
	withFakeSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		f.write(1, delay.HeaderDelayCancel, "k", "cancelled before")
		for _, name := range []string{"cancelled before", "shared", "cancelled in both"} {
			f.write(0, delay.HeaderDelayName, "k", name)
		}
		f.write(0, delay.HeaderDelayCancel, "k", "late")
		f.write(1, delay.HeaderDelayCancel, "k", "late")
		f.write(1, delay.HeaderDelayName, "another key", "shared")
		f.write(1, delay.HeaderDelayCancel, "another key", "shared")
		f.write(1, delay.HeaderDelayCancel, "k", "cancelled in both")
		f.write(0, delay.HeaderDelayCancel, "k", "cancelled in both")
		require.Empty(t, detail())
	})
}

func TestCancelInOtherPartitionIsFoundAfterManyEarlierCancels(t *testing.T) {
	withFakeSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		for i := range tailOffsets {
			f.write(1, delay.HeaderDelayCancel, "k", strconv.Itoa(i))
			f.write(0, delay.HeaderDelayName, "k", strconv.Itoa(i))
		}
		require.Empty(t, detail())
		f.write(1, delay.HeaderDelayCancel, "k", "7")
		require.Contains(t, detail(), "meant for a-delay/0/7,")
	})
}

func TestCancelInOtherPartitionIsFoundOnceReadErrorsEnd(t *testing.T) {
	withFakeSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		f.write(0, delay.HeaderDelayName, "k", "n")
		f.write(1, delay.HeaderDelayCancel, "k", "n")
		f.do(func() { f.lagging = true })
		require.Empty(t, detail(), "the unread record may be a cancel")
		f.do(func() { f.lagging, f.failing = false, true })
		require.Empty(t, detail())
		f.do(func() { f.failing = false })
		require.NotEmpty(t, detail())
	})
}

func TestSearchForCancelsInOtherPartitionsCapsRecordsRead(t *testing.T) {
	const partitions = 3 * maxTails
	withFakeSource(t, partitions, func(t *testing.T, f *fakeSource, detail func() string) {
		for p := range int32(partitions - 1) {
			for i := range tailOffsets + 10 {
				f.write(p+1, delay.HeaderDelayCancel, "k", strconv.Itoa(i))
			}
		}
		require.Empty(t, detail())
		f.do(func() { require.Zero(t, f.calls+f.read, "no named record is pending") })

		f.write(0, delay.HeaderDelayName, "k", "n")
		f.write(partitions-1, delay.HeaderDelayCancel, "k", "n")
		detail()
		f.do(func() { require.LessOrEqual(t, f.read, f.calls*(maxTails*tailOffsets+maxProven)) })
		require.NotEmpty(t, detail(), "every partition gets its turn")

		f.do(func() { f.read = 0 })
		require.NotEmpty(t, detail())
		f.do(func() { require.Zero(t, f.read, "nothing new was written") })
	})
}
