package main

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/kafka"
)

const (
	delayProducerCallers = 100
	// Each run first connects and warms up, untimed. Five pairs of runs take half a minute.
	delayProducerWarmUp = time.Second
	delayProducerRun    = 2 * time.Second
)

var goalDelayProducer = goal{must: 1, atLeast: true}

// sendTimer writes one named record, and waits for its acknowledgement.
type sendTimer func(ctx context.Context, key, value []byte) error

// delayProducer compares kafka.DelayProducer with sarama's idempotent SyncProducer, each shared by many goroutines.
func (b *bench) delayProducer(ctx context.Context) {
	ours, sarama := alternate(b.o.shortRuns(),
		func(n int) float64 { return b.sendTimersOnce(ctx, n, "ours", openDelayProducer) },
		func(n int) float64 { return b.sendTimersOnce(ctx, n, "sarama", openSyncProducer) })
	b.report.judge(goalDelayProducer, ratioFigure("Go producer: calls of 100 goroutines / sarama's SyncProducer", perSecond, ours, sarama))
}

func (b *bench) sendTimersOnce(ctx context.Context, round int, name string, open func(*fixture, string) sendTimer) float64 {
	f := &fixture{b: b}
	defer f.close()
	send := open(f, f.topic(ctx, "timers"))
	callRate(ctx, send, delayProducerWarmUp)
	rate := callRate(ctx, send, delayProducerRun)
	b.say("delay-producer %d of %d, %s: %.0f calls/s", round, b.o.shortRuns(), name, rate)
	return rate
}

// callRate returns how many calls all goroutines together complete in a second.
func callRate(ctx context.Context, send sendTimer, length time.Duration) float64 {
	var calls atomic.Int64
	var callers errgroup.Group
	value := make([]byte, 200)
	began := time.Now()
	for range delayProducerCallers {
		callers.Go(func() (err error) {
			for err == nil && time.Since(began) < length {
				err = send(ctx, strconv.AppendInt(nil, calls.Add(1), 10), value)
			}
			return err
		})
	}
	check(callers.Wait())
	return float64(calls.Load()) / time.Since(began).Seconds()
}

func openDelayProducer(f *fixture, topic string) sendTimer {
	producer := must(kafka.NewDelayProducer(kafka.Options{Brokers: f.b.cluster.brokers}, nil))
	f.onClose(func() { check(producer.Close(context.Background())) })
	return func(ctx context.Context, key, value []byte) error {
		return producer.SendAfter(ctx, "orders", 30*time.Minute, kafka.Delayed{Key: key, Value: value, Name: "close", Source: topic})
	}
}

func openSyncProducer(f *fixture, topic string) sendTimer {
	conf := sarama.NewConfig()
	conf.Version = sarama.V3_9_0_0
	conf.Net.MaxOpenRequests = 1 // sarama requires this for idempotence
	conf.Producer.Idempotent = true
	conf.Producer.RequiredAcks = sarama.WaitForAll
	conf.Producer.Partitioner = sarama.NewMurmur2Partitioner
	conf.Producer.Return.Successes = true
	producer := must(sarama.NewSyncProducer(f.b.cluster.brokers, conf))
	f.onClose(func() { check(producer.Close()) })
	headers := []sarama.RecordHeader{
		{Key: []byte(delay.HeaderTargetTopic), Value: []byte("orders")},
		{Key: []byte(delay.HeaderDelayMS), Value: []byte("1800000")},
		{Key: []byte(delay.HeaderDelayName), Value: []byte("close")},
	}
	return func(_ context.Context, key, value []byte) error {
		message := &sarama.ProducerMessage{Topic: topic, Key: sarama.ByteEncoder(key), Value: sarama.ByteEncoder(value), Headers: headers}
		_, _, err := producer.SendMessage(message)
		return err
	}
}
