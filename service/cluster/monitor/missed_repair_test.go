package monitor

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset/decide"
)

const (
	nameHeader   = delay.HeaderDelayName
	cancelHeader = delay.HeaderDelayCancel
)

// keyIn returns the n-th key that murmur2 puts in a partition.
func keyIn(partition, count int32, n int) string {
	for i := 0; ; i++ {
		key := strconv.Itoa(n) + "-" + strconv.Itoa(i)
		if delay.KeyHash([]byte(key))%count == partition {
			return key
		}
	}
}

// fill appends n well-placed records with a header to a partition.
func (f *fakeSource) fill(partition int32, header string, n int) {
	f.do(func() {
		for i := range n {
			key := keyIn(partition, int32(len(f.logs)), i)
			f.put(partition, header, key, key)
		}
	})
}

func TestStrayCancelOrReplacementIsRepairedWithoutReport(t *testing.T) {
	for _, header := range []string{cancelHeader, nameHeader} {
		withWritableSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
			f.write(0, nameHeader, "other", "other")
			f.write(0, nameHeader, "k", "n")
			<-time.After(time.Second)
			f.write(2, header, "k", "n")
			require.Empty(t, detail())
			require.Equal(t, []string{"other"}, f.names())
			f.do(func() { require.Equal(t, 1, f.controls) })
		})
	}
}

func TestNoRecordIsEndedWithoutProof(t *testing.T) {
	second := func() { <-time.After(time.Second) }
	for name, tc := range map[string]struct {
		write    func(f *fakeSource)
		reported string
	}{
		"the cancel is older": {write: func(f *fakeSource) {
			f.write(1, cancelHeader, "k", "n")
			second()
			f.write(0, nameHeader, "k", "n")
		}},
		"another key": {write: func(f *fakeSource) {
			f.write(0, nameHeader, "k", "n")
			second()
			f.write(1, cancelHeader, "other", "n")
		}},
		"set again after the cancel": {write: func(f *fakeSource) {
			f.write(0, nameHeader, "k", "n")
			second()
			f.write(1, cancelHeader, "k", "n")
			f.write(0, nameHeader, "k", "n")
		}},
		"set again during the repair": {write: func(f *fakeSource) {
			f.write(0, nameHeader, "k", "n")
			second()
			f.write(1, cancelHeader, "k", "n")
			f.do(func() { f.beforeWrite = func() { f.put(0, nameHeader, "k", "n") } })
		}},
		"an older version is carried": {write: func(f *fakeSource) {
			f.write(1, nameHeader, "k", "n")
			f.write(0, nameHeader, "k", "n")
			<-time.After(time.Minute)
			f.do(func() { f.carry(1, 1) })
		}},
		"an operator writes an older version anew": {write: func(f *fakeSource) {
			f.write(1, nameHeader, "k", "n")
			f.write(0, nameHeader, "k", "n")
			<-time.After(time.Minute)
			f.do(func() {
				f.append(1, []byte("k"), delay.Outgoing{Headers: f.logs[1][1].Headers}.WithChanges([]byte("{}")).Headers)
			})
		}},
		"exactly 1 s newer": {reported: "over 1 s newer", write: func(f *fakeSource) {
			f.write(0, nameHeader, "k", "n")
			second()
			f.do(func() { f.put(1, cancelHeader, "k", "n") })
		}},
		"the cancel has CreateTime": {reported: "not LogAppendTime", write: func(f *fakeSource) {
			f.write(0, nameHeader, "k", "n")
			second()
			f.do(func() { f.createTime = true })
			f.write(1, cancelHeader, "k", "n")
		}},
		"the record has CreateTime, and its copy has not": {reported: "timestamps do not show", write: func(f *fakeSource) {
			f.do(func() { f.createTime = true })
			f.write(0, nameHeader, "k", "n")
			second()
			f.do(func() {
				f.createTime = false
				f.carry(0, 1)
			})
			f.write(1, cancelHeader, "k", "n")
		}},
		"the record is a mirrored copy": {reported: "timestamps do not show", write: func(f *fakeSource) {
			f.write(0, nameHeader, "k", "n")
			second()
			f.write(1, cancelHeader, "k", "n")
			f.do(func() {
				out := delay.CopyOf(&f.logs[0][1], [16]byte{2})
				f.append(0, out.Key, out.Headers)
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withWritableSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
				f.write(0, nameHeader, "other", "other")
				f.write(1, cancelHeader, "other", "starts the search")
				tc.write(f)
				got := detail()
				require.Equal(t, []string{"n", "other"}, f.names())
				require.Contains(t, got, tc.reported)
				require.Equal(t, tc.reported == "", got == "")
			})
		})
	}
}

func TestCopyMadeAfterTheCancelIsEnded(t *testing.T) {
	for name, copyOf := range map[string]func(*delay.Record) delay.Outgoing{
		"carried": func(r *delay.Record) delay.Outgoing { return delay.CopyOf(r, [16]byte{1}) },
		"rescheduled": func(r *delay.Record) delay.Outgoing {
			return delay.RescheduledCopyOf(r, [16]byte{1}, r.Timestamp+7200_000)
		},
	} {
		withWritableSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
			f.write(0, nameHeader, "k", "n")
			<-time.After(time.Second)
			f.write(1, cancelHeader, "k", "n")
			<-time.After(2 * time.Second)
			f.do(func() {
				out := copyOf(&f.logs[0][0])
				f.append(0, out.Key, out.Headers)
			})
			require.Empty(t, detail(), name)
			require.Empty(t, f.names(), name)
		})
	}
}

func TestRecordCarriedDuringItsRepairIsRepairedBeforeTheWaitEnds(t *testing.T) {
	withWritableSource(t, 3, func(t *testing.T, f *fakeSource, _ func() string) {
		f.write(0, nameHeader, "k", "n")
		<-time.After(time.Second)
		f.write(1, cancelHeader, "k", "n")
		f.do(func() { f.beforeWrite = func() { f.carry(0, 0) } })
		require.Less(t, f.await(), urgentInterval)
		f.do(func() {
			require.Zero(t, f.leftAtEnd)
			require.Equal(t, 2, f.controls)
		})
	})
}

func TestWellPlacedTopicIsOnlySampled(t *testing.T) {
	const partitions = 2 * maxTails
	withWritableSource(t, partitions, func(t *testing.T, f *fakeSource, detail func() string) {
		f.write(1, cancelHeader, keyIn(2, partitions, 0), "older than every pending record")
		<-time.After(time.Millisecond)
		f.fill(0, nameHeader, 10)
		<-time.After(2 * time.Second)
		for p := range int32(partitions - 2) {
			f.fill(p+2, cancelHeader, 2*tailOffsets)
		}
		require.Zero(t, f.await())
		require.Empty(t, detail())
		f.do(func() { require.Equal(t, 11+(partitions-2)*tailOffsets, f.records) })
	})
}

func TestMemberThatSeesAStrayCancelAsksTheOthersOnce(t *testing.T) {
	withWritableSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
		f.fill(0, nameHeader, 20)
		<-time.After(time.Hour)
		f.do(func() { require.Empty(t, f.asked) })
		f.write(0, cancelHeader, keyIn(1, 3, 0), "n")
		f.fill(0, cancelHeader, 1)
		<-time.After(time.Hour)
		require.Empty(t, detail())
		f.do(func() { require.ElementsMatch(t, []int32{1, 2}, f.asked) })
	})
}

func TestSearchRequestRepairsWhatTheSampleOverlooks(t *testing.T) {
	withWritableSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
		f.write(0, nameHeader, keyIn(0, 3, 0), "n")
		<-time.After(2 * time.Second)
		f.write(1, cancelHeader, keyIn(0, 3, 0), "n")
		f.fill(1, cancelHeader, tailOffsets)
		detail()
		require.Equal(t, []string{"n"}, f.names())
		f.do(func() { f.appendRecord(0, decide.SearchRequest(f.logs[1][0].Timestamp)) })
		require.Empty(t, detail())
		require.Empty(t, f.names())
		f.do(func() { require.Empty(t, f.asked) })
	})
}

func TestSearchBeginsAtOldestRecordAndEndsWithIt(t *testing.T) {
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		const before, after = 3000, 1000
		f.fill(1, cancelHeader, before)
		moved := keyIn(1, 2, -1) // It was written when the topic had one partition.
		f.write(0, nameHeader, moved, "n")
		<-time.After(2 * time.Second)
		f.write(1, cancelHeader, moved, "n")
		f.fill(1, cancelHeader, after)
		f.fill(0, nameHeader, 1)
		require.Empty(t, detail())
		require.NotContains(t, f.names(), "n", "the sample has no stray cancel, but the own records show the earlier count")
		f.do(func() {
			require.Less(t, f.records, after+tailOffsets+10)
			f.records = 0
		})
		f.fill(1, cancelHeader, after)
		detail()
		f.do(func() { require.Equal(t, tailOffsets, f.records) })
	})
}

func TestLongSearchHoldsOneChunkAndEndsTheWaitAtItsEnd(t *testing.T) {
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, _ func() string) {
		const n = 2 * chunkBytes / requestBytes
		write := func(partition int32, header string) {
			for i := range n {
				f.put(partition, header, "k", strconv.Itoa(i))
			}
		}
		f.do(func() { write(0, nameHeader) })
		<-time.After(2 * time.Second)
		f.do(func() {
			write(1, cancelHeader)
			f.perRecord = 200 * time.Microsecond
		})
		waited := f.await()
		require.Greater(t, waited, 2*followSlice)
		require.Less(t, waited, 15*time.Second)
		f.do(func() {
			require.Zero(t, f.leftAtEnd)
			require.LessOrEqual(t, f.largestLookup, (chunkBytes+maxSuspectBytes)/requestBytes)
		})
	})
}

func TestRecordThatTheLoopReadsLateIsRepaired(t *testing.T) {
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		f.write(0, nameHeader, "other", "other")
		f.write(0, nameHeader, "k", "n")
		f.do(func() { delete(f.pending, "n") }) // An open transaction hides it.
		<-time.After(time.Second)
		f.write(1, cancelHeader, "k", "n")
		f.fill(1, cancelHeader, 2*tailOffsets)
		f.write(1, cancelHeader, "other", "starts the search")
		detail()
		f.do(func() { f.apply(&f.logs[0][1]) })
		detail()
		require.Equal(t, []string{"other"}, f.names())
	})
}

func TestFailedRepairsAreReportedAndAllRepeated(t *testing.T) {
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		const n = 2 * maxSuspectBytes / requestBytes
		f.do(func() { f.writeErr = errors.New("too few replicas") })
		for partition, header := range []string{nameHeader, cancelHeader} {
			f.do(func() {
				for i := range n {
					f.put(int32(partition), header, "k", strconv.Itoa(i))
				}
			})
			<-time.After(2 * time.Second)
		}
		require.Contains(t, detail(), "cannot be repaired: too few replicas")
		f.do(func() { f.records = 0 })
		detail()
		f.do(func() {
			require.Zero(t, f.records, "nothing is read again while there is no room for it")
			f.writeErr = nil
		})
		require.Empty(t, detail())
		require.Empty(t, f.names())
	})
}

func TestNoRecordWaitsIfNoRepairIsPossible(t *testing.T) {
	for name, obstacle := range map[string]func(*fakeSource){
		"lacks the Write ACL": func(f *fakeSource) { f.denied = true },
		"not LogAppendTime":   func(f *fakeSource) { f.createTime = true },
	} {
		withWritableSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
			f.do(func() {
				obstacle(f)
				f.failing = true
			})
			f.write(0, nameHeader, "k", "n")
			<-time.After(time.Second)
			f.write(1, cancelHeader, "k", "n")
			require.Zero(t, f.await(), name)
			f.do(func() { f.failing = false })
			require.Contains(t, detail(), name)
			f.do(func() { require.Zero(t, f.controls) })
		})
	}
}

func TestRefusedWriteEndsTheWait(t *testing.T) {
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		f.do(func() { f.writeErr = connection.ErrForbidden })
		f.write(0, nameHeader, "k", "n")
		<-time.After(time.Second)
		f.write(1, cancelHeader, "k", "n")
		require.LessOrEqual(t, f.await(), urgentInterval)
		require.Contains(t, detail(), "lacks the Write ACL")
	})
}

func TestTopicThatIsNoLongerFollowedIsSampledBeforeTheWaitEnds(t *testing.T) {
	withWritableSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
		f.write(0, nameHeader, keyIn(1, 3, 0), "misplaced")
		f.write(1, cancelHeader, keyIn(0, 3, 0), "stray")
		detail()
		<-time.After(time.Millisecond)
		f.do(func() {
			clear(f.pending)
			f.put(0, nameHeader, keyIn(0, 3, 0), "n")
			f.put(1, cancelHeader, keyIn(0, 3, 0), "n")
			f.logs[1][len(f.logs[1])-1].Timestamp += 2 * brokerSkew
		})
		f.await()
		f.do(func() { require.Zero(t, f.leftAtEnd) })
	})
}

func TestUnreadablePartitionDoesNotEndTheWait(t *testing.T) {
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, _ func() string) {
		f.fill(0, nameHeader, 1)
		f.do(func() { f.failing = true })
		require.Equal(t, time.Minute, f.await())
	})
}
