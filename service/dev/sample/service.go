package sample

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// A service is a simulated consumer application of the sample shop. It consumes one business topic.
type service struct {
	topic, group string
	// delayRetention is the retention of the delay topic. It covers the longest delay, plus time to reschedule or pause.
	delayRetention time.Duration
}

var services = []service{
	{orders, "fulfilment", 7 * day},
	{payments, "billing", 3 * day},
	{emails, "mailer", 3 * day},
	{subscriptions, "renewals", 100 * day},
}

// workers is the sample consumer's concurrency. It is high, so that the many dead letters at start-up are written in batches.
const workers = 16

func (s service) run(ctx context.Context, cluster kafka.Options, p producer, log *zap.Logger) error {
	c, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{
		Options:         cluster,
		ConsumerOptions: retry.ConsumerOptions{Group: s.group, Topics: []string{s.topic}, Workers: workers},
		InstanceID:      "sample", // A static member gets its partitions back at once after a kill.
	}, func(ctx context.Context, rec *delay.Record) error {
		// Produce the retry or dead letter directly, so that it includes the simulated stack trace. Returning an error would make the
		// consumer library produce it without the trace.
		if failed, ok := s.handle(rec, time.Now()); ok {
			return p.send(ctx, failed)
		}
		return nil
	}, log, nil)
	if err == nil {
		err = c.Run(ctx)
	}
	if err != nil {
		return fmt.Errorf("run the sample consumer of %s: %w", s.topic, err)
	}
	return nil
}

// handle simulates processing a record. If the record is meant to fail, it returns the retry or dead letter to produce, and true.
func (s service) handle(rec *delay.Record, now time.Time) (delay.Outgoing, bool) {
	f := failureNamed(string(delay.Find(rec.Headers, headerFailure)))
	replayed := delay.Find(rec.Headers, delay.HeaderReplayCount) != nil
	if f == nil || replayed && !f.survivesReplay(rec) {
		return delay.Outgoing{}, false
	}
	report := f.report(rec)
	report.At = now.UnixMilli()
	report.Group = s.group
	report.Topic = s.topic
	layout := delay.DefaultLayout(s.topic)
	// A record with an old timestamp was generated as sample history. Use that timestamp as its failure time.
	past := rec.Topic == s.topic && !replayed && now.Sub(time.UnixMilli(rec.Timestamp)) > liveWithin
	if past {
		report.At = rec.Timestamp
	}
	switch {
	case f.reason == "" && report.Attempt(rec) > f.attempts:
		return delay.Outgoing{}, false
	case f.reason == delay.ReasonMaxRetryExceeded && past:
		report.Earlier = int32(retry.DefaultBackoff.MaxAttempts)
		report.Since = report.At - time.Minute.Milliseconds()
	case f.reason == "", f.reason == delay.ReasonMaxRetryExceeded:
		return report.Retry(rec, layout.Retry[0]), true
	}
	return report.DeadLetter(rec, layout.DeadLetter, f.reason), true
}
