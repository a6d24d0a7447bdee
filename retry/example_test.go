package retry_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/retry"
)

// A handler is a plain function, so a unit test can call it with a record.
func ExampleJSON() {
	type payment struct {
		ID    string
		Cents int
	}
	charge := retry.JSON(func(_ context.Context, p payment, _ *delay.Record) error {
		if p.Cents <= 0 {
			return retry.Permanent(errors.New("no amount")) // to the dead-letter topic at once
		}
		fmt.Println("charged", p.ID, p.Cents)
		return nil
	})

	for _, value := range []string{`{"id": "pay-1", "cents": 1250}`, `{"id": "pay-2"}`} {
		if err := charge(context.Background(), &delay.Record{Value: []byte(value)}); err != nil {
			fmt.Println("failed:", err)
		}
	}
	// Output:
	// charged pay-1 1250
	// failed: no amount
}

func ExampleSimulate() {
	charge, err := retry.Simulate("order-7*", func(context.Context, *delay.Record) error { return nil })
	if err != nil {
		log.Fatal(err)
	}
	for _, key := range []string{"order-69", "order-70"} {
		fmt.Println(key, charge(context.Background(), &delay.Record{Key: []byte(key)}))
	}
	// Output:
	// order-69 <nil>
	// order-70 a failure on purpose
}

// Reads and Writes list the topics that a consumer needs, for example to create them or to grant ACLs.
func ExampleConsumerOptions() {
	o := retry.ConsumerOptions{Group: "billing", Topics: []string{"payments"}, Ladder: []string{"30s", "5m"}}
	fmt.Println(o.Reads())
	fmt.Println(o.Writes())
	// Output:
	// [payments payments-billing-redelivery]
	// [payments.retry.30s payments.retry.5m payments-dlq]
}

func ExamplePolicy_Next() {
	policy, err := retry.New(retry.Policy{Initial: time.Second, Multiplier: 2, MaxAttempts: 3})
	if err != nil {
		log.Fatal(err)
	}
	now := time.Now().UnixMilli()
	for attempt := int32(1); ; attempt++ {
		interval, refusal := policy.Next(attempt, 0, now, now)
		if refusal != "" {
			fmt.Println("dead letter")
			break
		}
		fmt.Println("retry after", interval)
	}
	// Output:
	// retry after 1s
	// retry after 2s
	// retry after 4s
	// dead letter
}
