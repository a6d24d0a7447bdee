package monitor

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// withFakeSource runs a test with a member that may not write to the source, and so only reports.
func withFakeSource(t *testing.T, partitions int, test func(*testing.T, *fakeSource, func() string)) {
	withWritableSource(t, partitions, func(t *testing.T, f *fakeSource, detail func() string) {
		f.do(func() { f.denied = true })
		test(t, f, detail)
	})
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
		f.do(func() { f.failing = true })
		require.Empty(t, detail())
		f.do(func() { f.lagging, f.failing = true, false })
		require.Empty(t, detail(), "the unread record may be a cancel")
		f.do(func() { f.lagging = false })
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
		f.do(func() { require.Zero(t, f.calls+f.records, "no named record is pending") })

		f.write(0, delay.HeaderDelayName, "k", "n")
		f.write(partitions-1, delay.HeaderDelayCancel, "k", "n")
		detail()
		f.do(func() { require.LessOrEqual(t, f.records, f.calls*(maxTails*tailOffsets+maxReported)) })
		require.NotEmpty(t, detail(), "every partition gets its turn")

		f.do(func() { f.records = 0 })
		require.NotEmpty(t, detail())
		f.do(func() { require.Zero(t, f.records, "nothing new was written") })
	})
}
