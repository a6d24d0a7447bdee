package kafka_test

import (
	"context"
	"fmt"
	"time"

	"delay-scheduler/kafka"
)

// A scheduler that reads orders-delay would close the order after 30 minutes, but it is paid first.
func ExampleNewDelayProducer() {
	broker := startBroker("orders-delay")
	defer broker.Close()

	ctx := context.Background()
	producer, err := kafka.NewDelayProducer(kafka.Options{Brokers: []string{broker.Addr()}}, nil)
	if err != nil {
		panic(err)
	}
	defer producer.Close(ctx)

	timer := kafka.Delayed{Key: []byte("order-7"), Name: "close-order-7", Value: []byte("close")}
	fmt.Println("placed:", producer.SendAfter(ctx, "orders", 30*time.Minute, timer))
	fmt.Println("paid:", producer.Cancel(ctx, "orders", timer))
	// Output:
	// placed: <nil>
	// paid: <nil>
}

func ExampleDelayProducer_PutSchedule() {
	broker := startBroker("reports-schedule")
	defer broker.Close()

	ctx := context.Background()
	producer, err := kafka.NewDelayProducer(kafka.Options{Brokers: []string{broker.Addr()}}, nil)
	if err != nil {
		panic(err)
	}
	defer producer.Close(ctx)

	sales := kafka.Schedule{Name: "sales", Cron: "0 9 * * MON-FRI", Zone: "Europe/Berlin"}
	fmt.Println(producer.PutSchedule(ctx, "reports", sales))
	sales.Every = time.Hour
	fmt.Println(producer.PutSchedule(ctx, "reports", sales))
	// Output:
	// <nil>
	// put the schedule "sales": the schedule has both schedule-cron and schedule-every: remove one
}

// A service with its own client, transaction or outbox writes the record itself, with the murmur2 partitioner.
func ExampleDelayed_RecordAfter() {
	rec, err := kafka.Delayed{Key: []byte("order-7"), Name: "close-order-7"}.RecordAfter("orders", 30*time.Minute)
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s %s %s\n", rec.Topic, rec.Key, rec.Headers)
	// Output: orders-delay order-7 [{target-topic orders} {delay-ms 1800000} {delay-name close-order-7}]
}
