package retry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

func crashOptions() ConsumerOptions {
	o := options()
	o.MaxCrashes = 2
	return o
}

// startMortal starts a consumer whose handler does what the key says. The channel receives when the process has died.
func (k *cluster) startMortal(o ConsumerOptions, log *zap.Logger) (*service, <-chan struct{}) {
	died := make(chan struct{}, 100)
	var s *service
	s = k.startLogging(o, func(ctx context.Context, rec *delay.Record) error {
		key := string(rec.Key)
		if key == "slow" || key == "slow-fatal" {
			if err := pause(ctx, 10*time.Second); err != nil {
				return err
			}
		}
		switch key {
		case "down":
			return errDown
		case "fatal", "slow-fatal":
			k.set(func(*cluster) { s.x.dead = true })
			died <- struct{}{}
		}
		return nil
	}, log)
	return s, died
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// supervise restarts a consumer until it survives, or has crashed the given number of times. It returns the crashes.
func (k *cluster) supervise(o ConsumerOptions, log *zap.Logger, most int) int {
	for crashes := range most {
		s, died := k.startMortal(o, log)
		s.join(0, 1)
		select {
		case <-died:
			s.kill()
		case <-time.After(2 * time.Minute):
			s.stop()
			return crashes
		}
	}
	return most
}

// killTwice kills two consumers from outside, so that the next one isolates.
func (k *cluster) killTwice() {
	for range isolateAfter {
		s := k.start(crashOptions(), func(ctx context.Context, _ *delay.Record) error { return pause(ctx, time.Hour) })
		s.join(0)
		after(time.Second)
		s.kill()
	}
}

func (k *cluster) mark(partition int32) crashMark {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.commits[topicPartition{"orders", partition}]
	set, err := offset.Decode(c.Metadata, offset.TopicID{1}, c.Offset)
	require.NoError(k.t, err)
	require.Zero(k.t, set.Fingerprint, "a fingerprint would make it a scheduler's commit")
	return markOf(set)
}

// blamed returns the keys of the records that were dead-lettered for crashes.
func (k *cluster) blamed() (keys []string) {
	for _, rec := range k.in("orders-dlq") {
		if header(rec.Headers, "last-error-class") == crashClass {
			keys = append(keys, string(rec.Key))
		}
	}
	return keys
}

func fine(n int) []string { return slices.Repeat([]string{"fine"}, n) }

func TestOnlyRecordThatKillsConsumerIsDeadLettered(t *testing.T) {
	for name, change := range map[string]func(*ConsumerOptions){
		"one worker":   func(*ConsumerOptions) {},
		"workers":      func(o *ConsumerOptions) { o.Workers = 4 },
		"keep order":   func(o *ConsumerOptions) { o.KeepOrder = true },
		"exactly once": func(o *ConsumerOptions) { o.ExactlyOnce = true },
		"highest":      func(o *ConsumerOptions) { o.MaxCrashes = highestMaxCrashes },
	} {
		for _, fatal := range []string{"fatal", "slow-fatal"} {
			t.Run(name+" "+fatal, func(t *testing.T) {
				bubble(t, func(t *testing.T, k *cluster) {
					o := crashOptions()
					change(&o)
					k.append("orders", 0, "a", "down", "b", "c", "d", fatal, "slow", "e")
					k.append("orders", 1, "slow", "slow", "slow", "f")
					core, logs := observer.New(zap.ErrorLevel)
					require.Equal(t, isolateAfter+o.MaxCrashes, k.supervise(o, zap.New(core), 30))
					require.Equal(t, []string{fatal}, k.blamed())
					require.EqualValues(t, 8, k.committed("orders", 0))
					require.EqualValues(t, 4, k.committed("orders", 1))
					require.Equal(t, 1, logs.FilterMessageSnippet("keeps crashing").FilterField(zap.Int64("offset", 5)).Len())
				})
			})
		}
	}
}

func TestFatalRecordsAtRandomPlacesAreFoundAndNoOthers(t *testing.T) {
	r := newRand(t)
	keys := []string{"a", "b", "c", "", "down", "slow", "fatal", "fatal", "slow-fatal"}
	for range 20 {
		bubble(t, func(t *testing.T, k *cluster) {
			o := crashOptions()
			o.Workers = 1 + r.IntN(3)
			o.KeepOrder = r.IntN(3) == 0
			o.ExactlyOnce = r.IntN(2) == 0
			k.slow = time.Duration(1+r.IntN(50)) * time.Millisecond
			var fatal, blamed []string
			for i := range 12 {
				rec := delay.Record{Topic: "orders", Partition: int32(i % 2), Key: []byte(keys[r.IntN(len(keys))]), Value: []byte(itoa(i))}
				k.put(rec)
				if strings.HasSuffix(string(rec.Key), "fatal") {
					fatal = append(fatal, itoa(i))
				}
			}
			require.LessOrEqual(t, k.supervise(o, zap.NewNop(), 100), 5*len(fatal))
			for _, rec := range k.in("orders-dlq") {
				if header(rec.Headers, "last-error-class") == crashClass {
					blamed = append(blamed, string(rec.Value))
				}
			}
			if !o.ExactlyOnce { // One partition's crash can repeat the other's dead letter.
				slices.Sort(blamed)
				blamed = slices.Compact(blamed)
			}
			require.ElementsMatch(t, fatal, blamed)
		})
	}
}

func TestFatalRecordDeepInBacklogIsFoundAndIsolationEnds(t *testing.T) {
	if testing.Short() {
		t.Skip("checks thousands of commits")
	}
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, slices.Concat(fine(1200), []string{"fatal"}, fine(1100))...)
		require.Equal(t, 4, k.supervise(crashOptions(), zap.NewNop(), 4))
		core, logs := observer.New(zap.InfoLevel)
		require.Zero(t, k.supervise(crashOptions(), zap.New(core), 1))
		require.Equal(t, []string{"fatal"}, k.blamed())
		require.Equal(t, crashRecords, logs.FilterMessage("handling a record alone").Len())
		require.Zero(t, k.mark(0))
	})
}

func TestIsolationEndsInPartitionWithoutCulprit(t *testing.T) {
	for name, keys := range map[string][]string{"idle": {"a"}, "slow handler": slices.Repeat([]string{"slow"}, 100)} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				k.append("orders", 0, keys...)
				k.killTwice()
				s, _ := k.startMortal(crashOptions(), zap.NewNop())
				defer s.stop()
				s.join(0)
				after(2 * isolationIdle)
				require.Equal(t, crashMark{crashes: 1}, k.mark(0), "only the running process is counted")
			})
		})
	}
}

func TestCrashesAreNotCountedByDefault(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a", "slow-fatal")
		k.supervise(crashOptions(), zap.NewNop(), 4)
		require.Equal(t, suspect{offset: 1, crashes: 2}, k.mark(0).suspect)
		require.Equal(t, 10, k.supervise(options(), zap.NewNop(), 10))
		require.Empty(t, k.blamed())
		require.Zero(t, k.mark(0).suspect)
	})
}

func TestStopOrRebalanceIsNoCrash(t *testing.T) {
	for name, end := range map[string]func(*service){
		"stop": (*service).stop,
		"rebalance": func(s *service) {
			s.release(time.Second)
			s.join()
			s.kill()
		},
		"slow rebalance": func(s *service) {
			s.release(time.Second)
			after(2 * lingerAfter)
			s.join()
			s.kill()
		},
		"kill during a stop": func(s *service) {
			go s.stop()
			after(time.Second / 2)
			s.kill()
		},
	} {
		for _, crashes := range []int{0, isolateAfter} {
			t.Run(fmt.Sprint(name, " ", crashes), func(t *testing.T) {
				bubble(t, func(t *testing.T, k *cluster) {
					k.append("orders", 0, "slow")
					if crashes > 0 {
						k.killTwice()
					}
					o := crashOptions()
					o.StopTimeout = time.Second
					for range 5 {
						s, _ := k.startMortal(o, zap.NewNop())
						s.join(0)
						after(time.Second)
						require.Len(t, s.called(), 1)
						end(s)
						require.Equal(t, crashMark{crashes: crashes}, k.mark(0))
					}
				})
			})
		}
	}
}

func TestCrashesAtDifferentPlacesIsolateNothing(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, slices.Repeat([]string{"slow"}, 10)...)
		for range 5 {
			s, _ := k.startMortal(crashOptions(), zap.NewNop())
			s.join(0)
			after(15 * time.Second)
			s.kill()
			require.Equal(t, crashMark{crashes: 1}, k.mark(0))
		}
	})
}

// The second consumer stands for any other partition or group of the process.
func TestNoOtherHandlerRunsWhileCommitBlamesRecord(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "slow")
		k.killTwice()
		s, _ := k.startMortal(crashOptions(), zap.NewNop())
		defer s.stop()
		s.join(0)
		after(time.Second)
		k.set(func(k *cluster) { k.deaf = errors.New("no coordinator") })

		elsewhere := newCluster(t)
		elsewhere.append("orders", 0, "a")
		other := elsewhere.start(crashOptions(), nil)
		defer other.stop()
		other.c.calls = s.c.calls
		other.join(0)
		after(20 * time.Second)
		require.Equal(t, 1, k.mark(0).suspect.crashes)
		require.Empty(t, other.called())

		k.set(func(k *cluster) { k.deaf = nil })
		after(time.Second)
		require.Zero(t, k.mark(0).suspect)
		require.Len(t, other.called(), 1)
	})
}

func TestRecordIsNotBlamedWhileAbandonedHandlerRuns(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a", "b")
		k.killTwice()
		end := make(chan struct{})
		s := k.start(crashOptions(), func(context.Context, *delay.Record) error {
			<-end
			return nil
		})
		defer s.stop()
		defer close(end)
		s.join(0)
		after(s.c.opts.abandonAfter() + 2*time.Second)
		require.Len(t, s.called(), 2)
		require.Zero(t, k.mark(0).suspect)
	})
}

func TestLostCommitResponsesAreNoCrash(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a")
		k.mute = true
		s := k.start(crashOptions(), nil)
		defer s.stop()
		for range 5 {
			s.join(0)
			after(time.Second)
		}
		require.Empty(t, s.called(), "a crash might not be counted")
		k.set(func(k *cluster) { k.mute = false })
		after(time.Second)
		require.Len(t, s.called(), 1)
		require.Equal(t, crashMark{crashes: 1}, k.mark(0))
	})
}

func TestCrashCountOutlastsMissingDeadLetterTopic(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "fatal", "fatal", "a")
		k.refuse = func(delay.Outgoing) error { return errors.New("no such topic") }
		require.Equal(t, 4, k.supervise(crashOptions(), zap.NewNop(), 10))
		k.set(func(k *cluster) { k.refuse = nil })
		require.Equal(t, 2, k.supervise(crashOptions(), zap.NewNop(), 10))
		require.Equal(t, []string{"fatal", "fatal"}, k.blamed())
	})
}

func TestRecordAtSuspectsOffsetAfterTruncationIsHandled(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a", "fatal")
		k.supervise(crashOptions(), zap.NewNop(), 4)
		k.set(func(k *cluster) { k.logs[topicPartition{"orders", 0}] = []delay.Record{} })
		s := k.start(crashOptions(), nil)
		defer s.stop()
		s.join(0)
		after(time.Second)
		k.append("orders", 0, "b", "c")
		after(time.Second)
		require.Len(t, s.called(), 2)
		require.Empty(t, k.blamed())
	})
}

func TestMaxCrashesOutOfRangeIsRefused(t *testing.T) {
	o := options()
	for _, o.MaxCrashes = range []int{-1, 1, 16} {
		require.ErrorContains(t, o.Validate(), "set 2 to 15")
	}
}

func FuzzCrashMarkNamesNoOtherRecord(f *testing.F) {
	f.Add(uint64(7), uint32(suspectOffsetMask), int32(5), uint8(1))
	f.Add(^uint64(0), uint32(3), int32(suspectOffsetMask), uint8(14))
	f.Add(uint64(7), uint32(3), int32(suspectOffsetMask+1), uint8(1))
	f.Add(uint64(7), uint32(3), int32(-1), uint8(1))
	f.Add(crashMark{isolateAfter, suspect{5, 2}}.nonce(7, 3), uint32(3), int32(1), uint8(1))
	f.Fuzz(func(t *testing.T, writer uint64, committed uint32, distance int32, crashes uint8) {
		at := int64(committed)
		m := crashMark{isolateAfter, suspect{at + int64(distance), 1 + int(crashes%highestMaxCrashes)}}
		nonce := m.nonce(writer, at)
		if distance < 0 || distance > suspectOffsetMask {
			m.suspect = suspect{}
		}
		require.Equal(t, m, markOf(&offset.Set{Offset: at, Nonce: nonce}))
		require.True(t, markedBy(nonce, writer))
		unmarked := crashMark{}.nonce(writer, at)
		require.Zero(t, markOf(&offset.Set{Offset: at, Nonce: unmarked}))
		require.Equal(t, writer<<1, unmarked<<1, "it still tells the writers apart")
	})
}

// A stored commit can have a wholly random nonce that looks like a mark. Its suspect is millions of offsets ahead.
func TestSuspectThatIsolationDoesNotReachIsForgotten(t *testing.T) {
	o := crashOptions().WithDefaults()
	for next, blamed := range map[int64]bool{crashRecords: false, 1e6 + 1: true} {
		c := crashCount{opts: &o, crashMark: crashMark{isolateAfter, suspect{1e6, o.MaxCrashes}}, cleared: crashRecords}
		c.review(time.Now(), &taskList{next: next, first: &task{offset: 1}})
		require.Equal(t, blamed, c.exceeded(1e6))
	}
}
