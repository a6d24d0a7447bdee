package schedulertest

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/retry"
)

// failingTest is a test whose Fatalf ends only the function that failure runs.
type failingTest struct {
	testing.TB
	message string
}

func (f *failingTest) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// failure returns the message with which run fails.
func (f *failingTest) failure(run func()) string {
	f.message = ""
	done := make(chan struct{})
	go func() {
		defer close(done)
		run()
	}()
	<-done
	return f.message
}

func TestFailedStartNamesTheFix(t *testing.T) {
	t.Setenv("DELAY_SCHEDULER_IMAGE", "")
	t.Setenv("DELAY_SCHEDULER_BINARY", "no-such-scheduler")
	silent := filepath.Join(t.TempDir(), "silent")
	require.NoError(t, os.WriteFile(silent, []byte("#!/bin/sh\nread -r line\n"), 0o700))
	for want, o := range map[string]Options{
		`"no-such-scheduler".* set DELAY_SCHEDULER_BINARY`:   {},
		`import _ "delay-scheduler/schedulertest/container"`: {Image: "delay-scheduler"},
		`read configuration: .*missing.yaml`:                 {Binary: testproc.Scheduler(t), Config: "missing.yaml"},
		`choose one`:                                         {Binary: "scheduler", Image: "delay-scheduler"},
		`not ready: no answer within 1ms`:                    {Binary: silent, Timeout: time.Millisecond},
		`(?s)ended before it was ready.*sometimes`:           {Binary: testproc.Scheduler(t), Settings: map[string]string{"delivery": "sometimes"}},
	} {
		test := &failingTest{TB: t}
		require.Regexp(t, want, test.failure(func() { Start(test, o) }))
	}
}

func TestKitMovesTheClockListsRecordsAndCleansUp(t *testing.T) {
	var s *Scheduler
	t.Cleanup(func() {
		if s != nil {
			_, err := net.Dial("tcp", s.brokers)
			require.Error(t, err, "the broker outlives the test")
		}
	})
	test := &failingTest{TB: t}
	require.Empty(t, test.failure(func() { s = Start(test, Options{Binary: testproc.Scheduler(t)}) }))
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers()...), kgo.ConsumeTopics("orders"))
	require.NoError(t, err)
	defer client.Close()
	const overOnePage = 1001
	records := []*kgo.Record{delayed("invalid", "soon")}
	for i := range overOnePage {
		records = append(records, delayed(strconv.Itoa(i), "3600000"))
	}
	require.NoError(t, client.ProduceSync(t.Context(), records...).FirstErr())

	require.Empty(t, test.failure(func() {
		pending := s.Pending()
		require.Len(t, pending, overOnePage)
		require.Equal(t, time.Hour, pending[0].Delay())
		require.Equal(t, "invalid", s.AwaitDeadLetter(0).Key)

		handled := make(chan time.Time, 1)
		go func() {
			client.PollRecords(t.Context(), 1)
			handled <- s.Now()
		}()
		step := s.Advance(2 * time.Hour)
		require.False(t, (<-handled).Before(pending[0].Due), "a consumer that reads the clock during the step")
		require.Equal(t, map[string]int{"orders": overOnePage}, step.Sent)
		require.WithinRange(t, s.Now(), step.Now, time.Now().Add(2*time.Hour))
		require.Empty(t, s.Pending())
	}))
	require.Regexp(t, `(?s)no new dead letter.*pending: 0.*dead letters: 1.*invalid`, test.failure(func() { s.AwaitDeadLetter(0) }))
	require.Contains(t, test.failure(func() { s.AwaitRetry(0) }), "no new retry")
	require.Contains(t, test.failure(func() { s.AdvanceTo(time.Now()) }), "Bad Request")

	require.NoError(t, s.api.call(http.MethodPost, "/v1/targets/orders/pause", map[string]string{"by": "test"}, nil))
	require.NoError(t, client.ProduceSync(t.Context(), delayed("held", "3600000")).FirstErr())
	step, err := s.TryAdvance(2 * time.Hour)
	require.ErrorContains(t, err, "paused")
	require.Equal(t, "orders", step.Blocked[0].Subject)
	require.False(t, s.Now().Before(step.Now), "a blocked step moves the clock too")
}

func TestKitRunsTheConfigurationFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.WriteFile(file, []byte("sources: [{topics: [pay.retry.1h], business_topic: pay, ladder: [1h]}]"), 0o600))
	s := Start(t, Options{Binary: testproc.Scheduler(t), Config: file})
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers()...))
	require.NoError(t, err)
	defer client.Close()

	failure := &kgo.Record{Topic: "pay.retry.1h", Headers: []kgo.RecordHeader{{Key: "retry-count", Value: []byte("1")}}}
	require.NoError(t, client.ProduceSync(t.Context(), failure).FirstErr())

	require.Equal(t, time.Hour, s.AwaitRetry(0).Delay())
	require.Equal(t, map[string]int{"pay": 1}, s.Advance(time.Hour).Sent)
}

func delayed(key, delayMS string) *kgo.Record {
	return &kgo.Record{Topic: "orders-delay", Key: []byte(key), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("orders")}, {Key: "delay-ms", Value: []byte(delayMS)},
	}}
}

func TestConsumerOptionsHaveTheClockAndNoJitter(t *testing.T) {
	s := Scheduler{offset: time.Hour}
	own := &retry.Policy{Steps: []time.Duration{time.Minute}, Jitter: 0.5}
	before := time.Now()

	o := s.ConsumerOptions(retry.ConsumerOptions{Group: "billing", Backoff: own})

	require.GreaterOrEqual(t, o.Now().Sub(before), time.Hour)
	require.Equal(t, "billing", o.Group)
	require.Equal(t, &retry.Policy{Steps: own.Steps}, o.Backoff)
	require.Equal(t, 0.5, own.Jitter)
	require.Zero(t, s.ConsumerOptions(retry.ConsumerOptions{}).Backoff.Jitter)
	require.NotZero(t, retry.DefaultBackoff.Jitter)
}

func TestSkewIsTheLeastThatExplainsAReading(t *testing.T) {
	second := time.Unix(1_790_000_000, 0)
	asked := second.Add(300 * time.Microsecond)
	answered := second.Add(5 * time.Millisecond)
	require.Zero(t, skew(second, asked, answered))
	require.Equal(t, time.Minute, skew(answered.Add(time.Minute), asked, answered))
	require.Equal(t, -time.Minute, skew(second.Add(-time.Minute), asked, answered))
}
