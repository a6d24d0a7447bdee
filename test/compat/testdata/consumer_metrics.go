// This program prints the metrics that the Go consumer registers. The compatibility test compiles it against a release and
// against this checkout. Its argument is a broker's address.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/kafka"
)

func main() {
	var o kafka.RetryConsumerOptions
	o.Brokers, o.Group, o.Topics = os.Args[1:], "billing", []string{"orders"}
	registry := prometheus.NewRegistry()
	if _, err := kafka.NewRetryConsumer(o, func(context.Context, *delay.Record) error { return nil }, zap.NewNop(), registry); err != nil {
		log.Fatal(err)
	}
	descs := make(chan *prometheus.Desc)
	go func() {
		registry.Describe(descs)
		close(descs)
	}()
	for d := range descs {
		fmt.Println(d)
	}
}
