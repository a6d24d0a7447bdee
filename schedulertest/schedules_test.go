package schedulertest

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/kafka"
)

func startWithProducer(t *testing.T) (*Scheduler, *kafka.DelayProducer) {
	t.Helper()
	s := Start(t, Options{Binary: testproc.Scheduler(t)})
	producer, err := kafka.NewDelayProducer(kafka.Options{Brokers: s.Brokers()}, nil)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, producer.Close(context.Background())) })
	return s, producer
}

func TestStepRightAfterAWriteToANewScheduleTopicSendsItsRuns(t *testing.T) {
	s, producer := startWithProducer(t)
	const day = 24 * time.Hour
	daily := kafka.Schedule{Name: "sales", Every: day, Start: s.Now().Add(day / 2)}
	require.NoError(t, producer.PutSchedule(t.Context(), "reports", daily))

	require.Equal(t, 7, s.Advance(7 * day).Sent["reports"])
}

func TestKitListsSchedulesAndWaitsForOneInForce(t *testing.T) {
	s, producer := startWithProducer(t)
	test := &failingTest{TB: t}
	failure := func(name string) string {
		s.t = test
		defer func() { s.t = t }()
		return test.failure(func() { s.AwaitSchedule(name, 0) })
	}
	require.Empty(t, s.Schedules())
	start := s.Now().Add(time.Hour).Truncate(time.Second).UTC()
	daily := kafka.Schedule{Name: "sales", Every: 24 * time.Hour, Start: start}
	written := make(chan error, 1)
	go func() { written <- producer.PutSchedule(t.Context(), "orders", daily) }()

	want := Schedule{Topic: "orders-schedule", Name: "sales", Target: "orders", State: "active", Every: "24h", Zone: "UTC", NextRun: start}
	require.Equal(t, want, s.AwaitSchedule("sales", time.Minute))
	require.Equal(t, 1, s.Advance(2 * time.Hour).Sent["orders"])
	require.NoError(t, <-written)
	require.Regexp(t, `(?s)no schedule "other" in force.*: 1.*sales`, failure("other"))

	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers()...))
	require.NoError(t, err)
	defer client.Close()
	invalid := &kgo.Record{Topic: "orders-schedule", Key: []byte("sales"), Value: []byte{}, Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("orders")}, {Key: "schedule-cron", Value: []byte("0 24 * * *")},
	}}
	require.NoError(t, client.ProduceSync(t.Context(), invalid).FirstErr())
	require.Contains(t, failure("sales"), "0 24 * * *", "a refused change")

	require.NoError(t, producer.PauseSchedule(t.Context(), "orders", daily))
	require.Contains(t, failure("sales"), "paused")
	require.NoError(t, producer.DeleteSchedule(t.Context(), "orders", daily))
	require.Empty(t, s.Schedules())
}

// The step is longer than max_delay, a broker's usual retention and schedules.missed_after.
func TestOneStepOfFourteenMonthsSendsEveryMonthlyRun(t *testing.T) {
	s, producer := startWithProducer(t)
	start := time.Date(s.Now().Year()+2, time.January, 30, 9, 0, 0, 0, time.UTC)
	monthly := kafka.Schedule{Name: "ada", Months: 1, Start: start, Zone: "UTC", Missed: "none"}
	require.NoError(t, producer.PutSchedule(t.Context(), "orders", monthly))

	step := s.AdvanceTo(start.AddDate(0, 14, -1))

	require.Equal(t, map[string]int{"orders": 14}, step.Sent)
	require.Empty(t, s.DeadLetters())
	require.Equal(t, start.AddDate(0, 14, 0), s.Schedules()[0].NextRun)
}

func TestCalendarDaysKeepTheirLocalTimeAndAnEarlyEndStopsThem(t *testing.T) {
	s, producer := startWithProducer(t)
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	start := time.Date(s.Now().Year()+2, time.January, 30, 0, 0, 0, 0, berlin)
	stays := kafka.Schedule{Name: "ada", Days: 14, Start: start, Zone: "Europe/Berlin"}
	leaves := stays
	leaves.Name = "bob"
	require.NoError(t, producer.PutSchedule(t.Context(), "orders", stays))
	require.NoError(t, producer.PutSchedule(t.Context(), "orders", leaves))
	leaves.End = start.Add(-time.Hour)
	require.NoError(t, producer.PutSchedule(t.Context(), "orders", leaves))

	inSummer := start.AddDate(0, 0, 10*14)
	require.Equal(t, map[string]int{"orders": 11}, s.AdvanceTo(inSummer.Add(time.Minute)).Sent)
	require.Empty(t, s.DeadLetters())
	require.Equal(t, inSummer.AddDate(0, 0, 14).UTC(), s.Schedules()[0].NextRun.UTC())
	require.Equal(t, "ended", s.Schedules()[1].State)
}
