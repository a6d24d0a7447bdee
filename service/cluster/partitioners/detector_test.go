package partitioners

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/setup"
)

const (
	partitions = 12
	roundTrip  = 50 * time.Millisecond
)

// fixture is a detector whose targets all have the same records.
type fixture struct {
	*Detector
	t    *testing.T
	logs *observer.ObservedLogs

	mu      sync.Mutex // guards the fields below
	records []delay.Record
	err     error
	takes   time.Duration
	samples int // of all targets
}

func withDetector(t *testing.T, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		sources, err := setup.NewSources(&config.Config{Sources: []config.Source{{Topics: []string{"*-delay"}}}})
		require.NoError(t, err)
		core, logs := observer.New(zap.InfoLevel)
		f := &fixture{t: t, logs: logs, takes: roundTrip}
		f.Detector = NewDetector(f, sources, zap.New(core))
		defer f.Close()
		test(f)
	})
}

func (f *fixture) Sample(ctx context.Context, topics []string, each func(*delay.Record) bool) map[string]*kafkaadmin.Sampled {
	f.mu.Lock()
	records, err, takes := f.records, f.err, f.takes
	f.samples += len(topics)
	f.mu.Unlock()
	if !wait.Sleep(ctx, takes) {
		err = ctx.Err()
	}
	results := map[string]*kafkaadmin.Sampled{}
	for _, topic := range topics {
		results[topic] = &kafkaadmin.Sampled{Partitions: partitions, Err: err, Answered: err == nil}
		for _, rec := range records {
			if rec.Topic = topic; err == nil {
				each(&rec)
			}
		}
	}
	return results
}

func (f *fixture) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fixture) sampleCount() (n int) {
	f.set(func() { n = f.samples })
	return n
}

// write adds records of another producer.
func (f *fixture) write(keys int, by delay.Partitioner) {
	f.set(func() {
		for range keys {
			key := fmt.Appendf(nil, "order-%d", len(f.records))
			f.records = append(f.records, delay.Record{Key: key, Partition: by.Place("", nil).Partition(key, partitions)})
		}
	})
}

func pass(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // the time of a bubble passes at once
}

// keepUsing asks for the target orders ten times a second.
func (f *fixture) keepUsing(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); pass(100 * time.Millisecond) {
		f.Detect("orders")
	}
	synctest.Wait()
}

func (f *fixture) require(want delay.Partitioner, wantSampled bool) {
	f.t.Helper()
	got, sampled := f.Detect("orders")
	require.Equal(f.t, want, got)
	require.Equal(f.t, wantSampled, sampled, "sampled")
}

func TestProvedTargetIsSampledEveryTenMinutesAndReturnsToMurmur2(t *testing.T) {
	withDetector(t, func(f *fixture) {
		f.write(50, delay.CRC32)
		f.require(delay.Murmur2, false)
		require.Empty(t, f.Choices())
		f.keepUsing(time.Second)
		f.require(delay.CRC32, true)
		require.Equal(t, map[string]string{"orders": "crc32"}, f.Choices())

		f.write(10, delay.Murmur2)
		f.keepUsing(resampleEvery - 2*time.Second)
		f.require(delay.CRC32, true)
		require.Equal(t, 1, f.sampleCount())
		f.keepUsing(2 * time.Second)
		f.require(delay.Murmur2, true)
		require.Equal(t, 2, f.logs.FilterMessage("chose a target's partitioner").Len())
	})
}

func TestNewTopicSoonFollowsItsFirstProducer(t *testing.T) {
	withDetector(t, func(f *fixture) {
		f.keepUsing(2 * time.Second)
		f.require(delay.Murmur2, true)
		f.write(50, delay.FNV1a)
		f.keepUsing(2 * time.Second)
		f.require(delay.FNV1a, true)
	})
}

func TestIdleTargetIsNotSampledUntilRecordsWaitForItAgain(t *testing.T) {
	withDetector(t, func(f *fixture) {
		f.write(50, delay.CRC32)
		f.Detect("orders")
		pass(resampleEvery + time.Millisecond)
		require.Empty(t, f.Choices())
		require.Equal(t, 1, f.sampleCount())

		f.set(func() { f.records = nil })
		f.require(delay.CRC32, false)
		pass(2 * roundTrip)
		f.require(delay.CRC32, true)
	})
}

func TestSourcesAndRedeliveryTopicsKeepMurmur2(t *testing.T) {
	withDetector(t, func(f *fixture) {
		f.write(50, delay.CRC32)
		for target, want := range map[string]delay.Partitioner{
			"orders-delay": delay.Murmur2, "orders-billing-redelivery": delay.Murmur2, "parcel-redelivery": delay.CRC32,
		} {
			got, err := f.Await(f.t.Context(), target)
			require.NoError(t, err)
			require.Equal(t, want, got, target)
		}
		require.Equal(t, 1, f.sampleCount())
	})
}

func TestTargetWithoutReadGetsMurmur2AtOnceAndQuietly(t *testing.T) {
	withDetector(t, func(f *fixture) {
		f.write(50, delay.CRC32)
		f.set(func() { f.err = acl.Missing(acl.Read, acl.Topic, "orders") })
		f.keepUsing(2 * roundTrip)
		f.require(delay.Murmur2, true)
		f.keepUsing(time.Hour)
		require.Less(t, f.sampleCount(), 20)
		require.Zero(t, f.logs.Len())

		f.set(func() { f.err = nil })
		f.keepUsing(resampleEvery + time.Second)
		f.require(delay.CRC32, true)
	})
}

func TestRecordsWaitFiveSecondsForFailingSamples(t *testing.T) {
	for name, fault := range map[string]func(*fixture){
		"errors":    func(f *fixture) { f.err = errors.New("connection refused") },
		"no answer": func(f *fixture) { f.takes = time.Hour },
	} {
		t.Run(name, func(t *testing.T) {
			withDetector(t, func(f *fixture) {
				f.set(func() { fault(f) })
				f.keepUsing(lookup.TrustedWait - 100*time.Millisecond)
				f.require(delay.Murmur2, false)
				f.keepUsing(100 * time.Millisecond)
				f.require(delay.Murmur2, true)
				require.Greater(t, f.sampleCount(), 1)
			})
		})
	}
}

func TestFailedSampleKeepsTheChoice(t *testing.T) {
	withDetector(t, func(f *fixture) {
		f.write(50, delay.CRC32)
		f.keepUsing(time.Second)
		f.set(func() { f.err = errors.New("connection refused") })
		f.keepUsing(time.Hour)
		f.require(delay.CRC32, true)
	})
}

func TestTwoHundredTargetsShareTheirSamples(t *testing.T) {
	withDetector(t, func(f *fixture) {
		f.write(10, delay.CRC32)
		for i := range 200 {
			f.Detect(fmt.Sprint("orders-", i))
		}
		pass(3*roundTrip + time.Millisecond)
		require.Len(t, f.Choices(), 200)
	})
}

func TestInventedTargetsTakeBoundedMemory(t *testing.T) {
	withDetector(t, func(f *fixture) {
		for i := range maxTargets + 10 {
			f.Detect(fmt.Sprint("invented-", i))
		}
		pass(time.Minute)
		f.write(50, delay.CRC32)
		f.keepUsing(time.Second)
		f.require(delay.CRC32, true)
		require.Len(t, f.Choices(), maxTargets)
	})
}

func TestAwaitOutlastsAFailedSample(t *testing.T) {
	withDetector(t, func(f *fixture) {
		f.write(50, delay.CRC32)
		f.set(func() { f.err = errors.New("connection refused") })
		time.AfterFunc(2*time.Second, func() { f.set(func() { f.err = nil }) })
		got, err := f.Await(f.t.Context(), "orders")
		require.NoError(t, err)
		require.Equal(t, delay.CRC32, got)
	})
}

func TestAwaitEndsWithoutASample(t *testing.T) {
	withDetector(t, func(f *fixture) {
		f.set(func() { f.takes = time.Hour })
		began := time.Now()
		got, err := f.Await(f.t.Context(), "orders")
		require.NoError(t, err)
		require.Equal(t, delay.Murmur2, got)
		require.LessOrEqual(t, time.Since(began), lookup.TrustedWait+sampleTimeout)

		ctx, cancel := context.WithTimeout(f.t.Context(), time.Second)
		defer cancel()
		_, err = f.Await(ctx, "payments")
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}
