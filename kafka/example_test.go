package kafka_test

import (
	"context"
	"errors"
	"fmt"

	"delay-scheduler/delay"
	"delay-scheduler/devbroker"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// The first attempt fails, and the attempt in place succeeds. After a second failure, the record would go to payments-retry.
func ExampleNewRetryConsumer() {
	broker := startBroker("payments", "payments-retry", "payments-dlq", "payments-billing-redelivery")
	defer broker.Close()
	cluster := kafka.Options{Brokers: []string{broker.Addr()}}
	writePayment(cluster, `{"id": "pay-1", "cents": 1250}`)

	type payment struct {
		ID    string
		Cents int
	}
	ctx, stop := context.WithCancel(context.Background()) // In a service, use signal.NotifyContext.
	defer stop()
	providerIsDown := true
	charge := func(ctx context.Context, p payment, rec *delay.Record) error {
		if providerIsDown {
			providerIsDown = false
			fmt.Println("no answer for", p.ID)
			return errors.New("no answer")
		}
		fmt.Println("charged", p.Cents, "from", retry.BusinessTopic(ctx, rec))
		stop()
		return nil
	}

	consumer, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{
		Options:         cluster,
		ConsumerOptions: retry.ConsumerOptions{Group: "billing", Topics: []string{"payments"}},
	}, retry.JSON(charge), nil, nil)
	if err != nil {
		panic(err)
	}
	if err := consumer.Run(ctx); err != nil {
		panic(err)
	}
	// Output:
	// no answer for pay-1
	// charged 1250 from payments
}

// A scheduler that reads orders-delay delivers this record to orders after 30 seconds.
func ExampleWriter() {
	broker := startBroker("orders-delay")
	defer broker.Close()

	ctx := context.Background()
	writer, err := kafka.NewWriter(ctx, kafka.Options{Brokers: []string{broker.Addr()}}, "orders-delay", 1024)
	if err != nil {
		panic(err)
	}
	defer writer.Close()
	err = writer.Write(ctx, delay.Outgoing{Key: []byte("order-1"), Value: []byte("close"), Headers: []delay.Header{
		{Key: []byte(delay.HeaderTargetTopic), Value: []byte("orders")},
		{Key: []byte(delay.HeaderDelayMS), Value: []byte("30000")},
	}})
	if err != nil {
		panic(err)
	}
	written := <-writer.Results()
	fmt.Println(written.Offset, written.Err)
	// Output: 0 <nil>
}

// startBroker starts an embedded broker, in place of a cluster.
func startBroker(topics ...string) *devbroker.Broker {
	var o devbroker.Options
	for _, name := range topics {
		o.Topics = append(o.Topics, devbroker.Topic{Name: name, Partitions: 1})
	}
	broker, err := devbroker.Start(o)
	if err != nil {
		panic(err)
	}
	return broker
}

func writePayment(cluster kafka.Options, value string) {
	ctx := context.Background()
	writer, err := kafka.NewWriter(ctx, cluster, "payments", len(value))
	if err != nil {
		panic(err)
	}
	defer writer.Close()
	if err := writer.Write(ctx, delay.Outgoing{Value: []byte(value)}); err != nil {
		panic(err)
	}
	if written := <-writer.Results(); written.Err != nil {
		panic(written.Err)
	}
}
