package monitor

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/scheduler"
)

func (f *fakeSource) stored() (search offset.CancelSearch) {
	f.do(func() { search = f.search })
	return search
}

// readDuring returns how many records the search reads during a call.
func (f *fakeSource) readDuring(call func()) (records int) {
	f.do(func() { f.records = 0 })
	call()
	f.do(func() { records = f.records })
	return records
}

// strayUnsampled writes a cancel for a record of partition 0 to partition 1, where no sample has it.
func (f *fakeSource) strayUnsampled(name string) (at int64) {
	<-time.After(2 * time.Second)
	at = time.Now().UnixMilli()
	f.do(func() { f.put(1, cancelHeader, keyIn(0, int32(len(f.logs)), 0), name) })
	f.fill(1, cancelHeader, tailOffsets)
	return at
}

func TestNewOwnerReadsOnFromTheLastSearchAndThenSamples(t *testing.T) {
	const partitions, old, missed = 2 * maxTails, 1000, 2000
	withWritableSource(t, partitions, func(t *testing.T, f *fakeSource, detail func() string) {
		f.fill(0, nameHeader, 1)
		f.fill(partitions-1, cancelHeader, old)
		detail()
		detail()
		read := f.readDuring(func() {
			f.restart(func() { f.fill(partitions-1, cancelHeader, missed) })
			<-time.After(urgentInterval)
		})
		require.GreaterOrEqual(t, read, missed)
		require.LessOrEqual(t, read, missed+tailOffsets+1)
		detail()
		require.False(t, f.stored().Whole)
		require.Equal(t, tailOffsets, f.readDuring(func() {
			f.fill(partitions-1, cancelHeader, missed)
			detail()
		}))
		f.do(func() { require.Zero(t, f.largestLookup, "a well-placed cancel needs no lookup") })
	})
}

// Reading all partitions once takes longer than a slice, and each has new records by then.
func TestSearchOfManyBusyPartitionsEnds(t *testing.T) {
	const partitions = 100
	withWritableSource(t, partitions, func(t *testing.T, f *fakeSource, detail func() string) {
		f.fill(0, nameHeader, 1)
		detail()
		stop := start(t, func(ctx context.Context) {
			for wait.Sleep(ctx, 500*time.Millisecond) {
				for p := range int32(partitions - 1) {
					f.fill(p+1, cancelHeader, 1)
				}
			}
		})
		defer stop()
		f.restart(func() {
			<-time.After(20 * time.Second)
			f.do(func() { f.perRead = 3 * followSlice / 2 / partitions })
		})
		restarted := time.Now()
		require.Less(t, f.await(), 5*followSlice, "a sample, a slice, and one more read of each")
		require.GreaterOrEqual(t, f.stored().Through, restarted.UnixMilli()-2*brokerSkew)
	})
}

// Each partition is written at a third of the speed at which one can be read. In turn, they would never all be read to their ends.
func TestSearchKeepsUpWithSeveralBusyPartitions(t *testing.T) {
	const partitions, perSecond = 5, 300
	withWritableSource(t, partitions, func(t *testing.T, f *fakeSource, detail func() string) {
		f.fill(0, nameHeader, 1)
		detail()
		for p := range int32(partitions - 1) {
			defer start(t, func(ctx context.Context) {
				for wait.Sleep(ctx, 700*time.Millisecond) {
					f.fill(p+1, cancelHeader, perSecond)
				}
			})()
		}
		f.restart(func() {
			<-time.After(12 * time.Second)
			f.do(func() { f.perRecord = time.Second / (3 * perSecond) })
		})
		require.Less(t, f.await(), 15*time.Second)
	})
}

func TestPartitionsThatAreRebuiltOneAfterAnotherShareOnePass(t *testing.T) {
	const partitions, missed = 4, 3000
	for name, strays := range map[string]bool{"well placed": false, "the last has a misplaced record": true} {
		withWritableSource(t, partitions, func(t *testing.T, f *fakeSource, detail func() string) {
			for p := range int32(partitions) {
				f.fill(p, nameHeader, 1)
			}
			detail()
			older := f.stored()
			f.fill(1, cancelHeader, missed)
			detail()
			read := f.readDuring(func() {
				f.restart(func() {
					f.fill(1, cancelHeader, missed)
					f.waiting = true
					for p := int32(1); p < partitions; p++ {
						f.beside = append(f.beside, scheduler.NameSurvey{Topic: "a-delay", Partition: p, Search: older, First: true})
					}
				})
				for i := range partitions - 1 {
					<-time.After(3 * time.Second)
					searched := false
					f.do(func() {
						require.False(t, f.waiting, "a rebuilt partition does not wait for the others")
						rec := f.logs[i+1][0]
						if strays && i == partitions-2 {
							rec.Key = []byte(keyIn(0, partitions, 0))
						}
						s := &f.beside[i]
						s.Ready, s.At, s.Pending = true, time.Now().UnixMilli(), decide.PlacementOf(&rec)
						s.Searched = func(offset.CancelSearch) { f.do(func() { searched = true }) }
					})
					wait.Signal(f.monitor.wake)
					<-time.After(6 * time.Second)
					f.do(func() { require.True(t, searched, name) })
				}
			})
			passes := 1
			if strays {
				passes = 2
			}
			require.InDelta(t, passes*2*missed, read, missed/2, name)
		})
	}
}

func TestSearchSaysThatItReadsOnUnlessItIsObstructed(t *testing.T) {
	for name, tc := range map[string]struct {
		outage  func(f *fakeSource)
		readsOn bool
	}{
		"only a backlog":       {func(*fakeSource) {}, true},
		"a stray":              {func(f *fakeSource) { f.write(2, cancelHeader, keyIn(0, 3, 0), "other") }, false},
		"an offline partition": {func(f *fakeSource) { f.do(func() { f.offline = map[int32]bool{0: true} }) }, false},
	} {
		withWritableSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
			f.write(0, nameHeader, keyIn(0, 3, 0), "n")
			detail()
			f.restart(func() {
				f.fill(0, cancelHeader, 1)
				f.fill(1, cancelHeader, 4000)
				f.do(func() { f.perRecord = 5 * time.Millisecond })
				tc.outage(f)
			})
			<-time.After(10 * time.Second)
			f.do(func() { f.readsOn = 0 })
			require.Positive(t, f.readDuring(func() { <-time.After(500 * time.Millisecond) }), name)
			f.do(func() { require.Equal(t, tc.readsOn, f.readsOn > 0, name) })
		})
	}
}

func TestStrayThatANewOwnerReadsSendsItBackBeforeTheWaitEnds(t *testing.T) {
	withWritableSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
		f.write(0, nameHeader, keyIn(0, 3, 0), "overlooked")
		f.write(0, nameHeader, keyIn(0, 3, 0), "n")
		f.strayUnsampled("overlooked")
		detail()
		require.Len(t, f.names(), 2)
		f.restart(func() { f.strayUnsampled("n") })
		f.await()
		f.do(func() { require.Zero(t, f.leftAtEnd) })
	})
}

func TestWholeSearchIsRepeatedOnlyIfItsRecordIsLost(t *testing.T) {
	const records = 3000
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		f.write(0, nameHeader, keyIn(1, 2, -1), "written when the topic had one partition")
		<-time.After(2 * time.Second)
		f.fill(1, cancelHeader, records)
		require.Greater(t, f.readDuring(func() { detail() }), records)
		for range 2 {
			require.True(t, f.stored().Whole)
			require.Less(t, f.readDuring(func() {
				f.restart(func() {})
				detail()
			}), tailOffsets+10)
		}
		require.Greater(t, f.readDuring(func() {
			f.restart(func() { f.do(func() { f.search = offset.CancelSearch{} }) })
			detail()
		}), records)
	})
}

func TestSearchOfAnIdleTopicStaysFresh(t *testing.T) {
	for _, partitions := range []int{1, 2} {
		withWritableSource(t, partitions, func(t *testing.T, f *fakeSource, _ func() string) {
			f.fill(0, nameHeader, 1)
			written := time.Now().UnixMilli()
			<-time.After(time.Minute)
			search := f.stored()
			require.InDelta(t, written, search.Through, 1)
			require.InDelta(t, time.Now().UnixMilli(), search.Through+search.Quiet, float64(missedInterval.Milliseconds()))
		})
	}
}

func TestStoredTimeFollowsTheBrokersIfThisClockIsAhead(t *testing.T) {
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		f.do(func() { f.clockAhead = time.Minute })
		f.write(0, nameHeader, keyIn(0, 2, 0), "n")
		detail()
		f.restart(func() { f.strayUnsampled("n") })
		detail()
		require.Empty(t, f.names())
	})
}

func TestStoredTimePassesNoUndoneWork(t *testing.T) {
	for name, obstruct := range map[string]func(f *fakeSource, on bool){
		"an open transaction": func(f *fakeSource, on bool) {
			f.openAt = nil
			if on {
				f.openAt = map[int32]int{1: len(f.logs[1])}
			}
		},
		"a repair that fails": func(f *fakeSource, on bool) {
			f.writeErr = nil
			if on {
				f.writeErr = errors.New("too few replicas")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withWritableSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
				f.write(0, nameHeader, keyIn(1, 3, 0), "misplaced, so that the topic is followed")
				f.write(0, nameHeader, keyIn(0, 3, 0), "n")
				detail()
				f.do(func() { obstruct(f, true) })
				at := f.strayUnsampled("n")
				for range 3 {
					f.fill(2, cancelHeader, 1)
					detail()
				}
				require.LessOrEqual(t, f.stored().Through, at)
				f.restart(func() { f.do(func() { obstruct(f, false) }) })
				detail()
				require.NotContains(t, f.names(), "n")
				require.Greater(t, f.stored().Through, at)
			})
		})
	}
}

func TestCancelWithoutProofIsStillReportedAfterARestart(t *testing.T) {
	withWritableSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
		f.write(0, nameHeader, keyIn(0, 3, 0), "n")
		f.write(1, cancelHeader, keyIn(0, 3, 0), "n")
		for range 2 {
			require.Contains(t, detail(), "over 1 s newer")
			f.fill(1, cancelHeader, tailOffsets)
			detail()
			f.restart(func() {})
		}
	})
}

func TestNewOwnerTellsTheOthersOfAStrayIfTheLastOneCouldNot(t *testing.T) {
	withWritableSource(t, 3, func(t *testing.T, f *fakeSource, detail func() string) {
		f.fill(0, nameHeader, 20)
		f.do(func() { f.writeErr = errors.New("too few replicas") })
		f.write(0, cancelHeader, keyIn(1, 3, 0), "another member's")
		detail()
		f.fill(0, cancelHeader, 10)
		f.do(func() {
			for range tailOffsets {
				f.put(0, cancelHeader, keyIn(0, 3, 0), "well placed")
			}
		})
		detail()
		f.restart(func() { f.do(func() { f.writeErr = nil }) })
		detail()
		f.do(func() { require.ElementsMatch(t, []int32{1, 2}, f.asked) })
	})
}

func TestEachRoundOfStraysIsPassedOn(t *testing.T) {
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		f.fill(0, nameHeader, 20)
		for round := range 3 {
			f.write(0, cancelHeader, keyIn(1, 2, round), "another member's")
			detail()
			f.do(func() { require.Len(t, f.asked, round+1) })
		}
	})
}

func TestRecordsWrittenWellBeforeTheirCancelsAreNotFetched(t *testing.T) {
	const n = 500
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		f.write(0, nameHeader, "k", "other")
		for partition, header := range []string{nameHeader, cancelHeader} {
			f.do(func() {
				for i := range n {
					f.put(int32(partition), header, "k", strconv.Itoa(i))
				}
			})
			<-time.After(2 * time.Second)
		}
		require.Less(t, f.readDuring(func() { detail() }), 2*n+2*tailOffsets+10)
		require.Equal(t, []string{"other"}, f.names())
	})
}

func TestRecordWithAProducersTimestampIsNotProvedOlderByItsOffset(t *testing.T) {
	withWritableSource(t, 2, func(t *testing.T, f *fakeSource, detail func() string) {
		f.write(0, nameHeader, "k", "other")
		<-time.After(2 * time.Second)
		f.write(1, cancelHeader, "k", "n")
		f.do(func() {
			f.createTime = true
			f.put(0, nameHeader, "k", "n")
			f.logs[0][1].Timestamp = f.logs[0][0].Timestamp
		})
		require.Contains(t, detail(), "timestamps do not show")
		require.Len(t, f.names(), 2)
	})
}
