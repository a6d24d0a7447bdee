// Package billing is an example service. It charges each customer monthly, from the day on which they joined.
package billing

import (
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

const (
	topic = "charges"
	// reminderAfter a charge is three to six days before the next one.
	reminderAfter = 25 * 24 * time.Hour
)

// ErrDeclined is the error of a charge that the customer's bank has refused.
var ErrDeclined = errors.New("the card was declined")

// Backend is your database, payment provider and mail server.
type Backend interface {
	SetSubscribed(ctx context.Context, customer string, subscribed bool) error
	// IfSubscribed calls act, unless the customer has left. It locks the customer's row meanwhile, so SetSubscribed waits.
	IfSubscribed(ctx context.Context, customer string, act func() error) error
	InvoiceReady(ctx context.Context, customer string, due time.Time) (bool, error)
	// Charge does nothing if a charge with this idempotency key has succeeded.
	Charge(ctx context.Context, customer, idempotencyKey string) error
	Mail(ctx context.Context, customer, text string) error
}

// Service consumes the topic charges, which gets the runs of the customers' schedules and their reminders.
type Service struct {
	backend  Backend
	producer *kafka.DelayProducer
	consumer *kafka.RetryConsumer
}

// New returns a service. A test passes options with its own clock.
func New(brokers []string, backend Backend, o retry.ConsumerOptions) (*Service, error) {
	o.Group = "billing"
	o.Topics = []string{topic}
	o.QuickAttempts = 1 // Do not try a declined card again at once.
	cluster := kafka.Options{Brokers: brokers}
	s := &Service{backend: backend}
	var err error
	s.consumer, err = kafka.NewRetryConsumer(kafka.RetryConsumerOptions{Options: cluster, ConsumerOptions: o}, s.handle, nil, nil)
	if err != nil {
		return nil, err
	}
	s.producer, err = kafka.NewDelayProducer(cluster, nil)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Run consumes until ctx ends, and then closes the producer.
func (s *Service) Run(ctx context.Context) error {
	err := s.consumer.Run(ctx)
	return errors.Join(err, s.producer.Close(context.WithoutCancel(ctx)))
}

// Join charges the customer at start, and then monthly by the calendar of a zone such as Europe/Berlin.
// After an error, repeat the call with the same start, within a day. For a customer who has paid, pass a start some months back.
func (s *Service) Join(ctx context.Context, customer string, start time.Time, zone string) error {
	if err := s.backend.SetSubscribed(ctx, customer, true); err != nil {
		return err
	}
	return s.producer.PutSchedule(ctx, topic, kafka.Schedule{Name: customer, Months: 1, Start: start, Zone: zone})
}

// Leave ends the subscription. After an error, repeat the call. Give a customer who returns a new id, or their old retries act.
func (s *Service) Leave(ctx context.Context, customer string) error {
	// This is what stops a run that is already sent, and its retries and snoozes. The two calls below cannot.
	if err := s.backend.SetSubscribed(ctx, customer, false); err != nil {
		return err
	}
	if err := s.producer.DeleteSchedule(ctx, topic, kafka.Schedule{Name: customer}); err != nil {
		return err
	}
	return s.producer.Cancel(ctx, topic, reminder(customer))
}

func (s *Service) handle(ctx context.Context, rec *delay.Record) error {
	customer := string(rec.Key) // A run's key is its schedule's name.
	return s.backend.IfSubscribed(ctx, customer, func() error {
		if due, isRun := delay.ScheduleTime(rec); isRun {
			return s.charge(ctx, customer, due)
		}
		return s.backend.Mail(ctx, customer, "your subscription renews soon")
	})
}

func (s *Service) charge(ctx context.Context, customer string, due time.Time) error {
	ready, err := s.backend.InvoiceReady(ctx, customer, due)
	if err != nil {
		return err
	}
	if !ready {
		return retry.Snooze(time.Hour) // This is no failure, and uses no attempt.
	}
	// A run can arrive twice. Its duplicates, retries and snoozes all have the same time, and so the same key.
	err = s.backend.Charge(ctx, customer, fmt.Sprintf("%s/%s", customer, due.Format(time.RFC3339)))
	if errors.Is(err, ErrDeclined) {
		err = errors.Join(err, s.backend.Mail(ctx, customer, "please update your card"))
	}
	if err != nil {
		return err // scheduler.yaml says when the retries are.
	}
	return s.producer.SendAt(ctx, topic, due.Add(reminderAfter), reminder(customer))
}

// reminder has a name, so that Leave can cancel it and a repeated run replaces it.
func reminder(customer string) kafka.Delayed {
	return kafka.Delayed{Key: []byte(customer), Name: "reminder", Value: []byte("remind")}
}
