package delay_test

import (
	"fmt"
	"time"

	"delay-scheduler/delay"
)

// A producer on another Kafka client builds its timers with Delayed, and writes them with the murmur2 partitioner.
func ExampleDelayed() {
	timer := delay.Delayed{Key: []byte("order-7"), Name: "close-order-7", Value: []byte("close")}
	out, err := timer.RecordAfter("orders", 30*time.Minute)
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s %s %s\n", out.Topic, out.Key, out.Headers)

	out, err = timer.CancelRecord("orders")
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s %s %s\n", out.Topic, out.Key, out.Headers)
	// Output:
	// orders-delay order-7 [{target-topic orders} {delay-ms 1800000} {delay-name close-order-7}]
	// orders-delay order-7 [{delay-cancel close-order-7}]
}

// A consumer on another Kafka client builds its retries with Failure, and produces them itself.
func ExampleFailure_Retry() {
	failed := &delay.Record{Topic: "payments", Partition: 2, Offset: 41, Key: []byte("pay-1"), Value: []byte("1250")}
	failure := delay.Failure{
		Class: "Timeout", Message: "no answer", At: time.Now().UnixMilli(),
		Group: "billing", Topic: "payments",
	}

	out := failure.Retry(failed, delay.RetryTopic("payments"))

	fmt.Printf("%s: %s\n", out.Topic, out.Value)
	for _, name := range []string{"target-group", "retry-count", "original-offset"} {
		fmt.Printf("%s=%s\n", name, delay.Find(out.Headers, name))
	}
	// Output:
	// payments-retry: 1250
	// target-group=billing
	// retry-count=1
	// original-offset=41
}

func ExampleReadLetter() {
	failed := &delay.Record{Topic: "payments", Partition: 2, Offset: 41, Value: []byte("1250")}
	failure := delay.Failure{Class: "Declined", Message: "stolen card", At: time.Now().UnixMilli(), Group: "billing"}
	out := failure.DeadLetter(failed, "payments-dlq", delay.ReasonNonRetryable)

	letter := delay.ReadLetter(&delay.Record{Topic: out.Topic, Value: out.Value, Headers: out.Headers})

	fmt.Printf("%s of %s: %s (%s)\n", letter.Reason, letter.Born, letter.Message, letter.Class)
	// Output: NON_RETRYABLE of payments/2/41: stolen card (Declined)
}

func ExampleDefaultLayout() {
	layout := delay.DefaultLayout("payments")
	fmt.Println(layout.Delay, layout.Retry, layout.DeadLetter)
	fmt.Println(delay.RedeliveryTopic("payments", "billing"))
	// Output:
	// [payments-delay] [payments-retry] payments-dlq
	// payments-billing-redelivery
}
