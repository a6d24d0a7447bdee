package devbroker_test

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/devbroker"
)

// A test starts a broker in its own process, and connects any Kafka client to it.
func ExampleStart() {
	broker, err := devbroker.Start(devbroker.Options{Topics: []devbroker.Topic{{Name: "payments", Partitions: 1}}})
	if err != nil {
		panic(err)
	}
	defer broker.Close()

	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
	if err != nil {
		panic(err)
	}
	defer client.Close()
	written, err := client.ProduceSync(context.Background(), &kgo.Record{Topic: "payments", Value: []byte("1250")}).First()
	if err != nil {
		panic(err)
	}
	fmt.Println(written.Topic, written.Partition, written.Offset)
	// Output: payments 0 0
}
