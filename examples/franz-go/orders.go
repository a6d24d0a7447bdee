//go:build ignore

// This program sends several kinds of delayed record and a cancel, with franz-go alone. The header source stands for your own.
//
//	go run examples/franz-go/orders.go
package main

import (
	"context"
	"encoding/binary"
	"log"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func later(key, value []byte, header string, when []byte) *kgo.Record {
	return &kgo.Record{Topic: "orders-delay", Key: key, Value: value, Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("orders")}, {Key: "source", Value: []byte("go")}, {Key: header, Value: when},
	}}
}

func main() {
	client, err := kgo.NewClient(kgo.SeedBrokers("localhost:9092"))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	text := []byte("30000")
	due := time.Now().UnixMilli() + 30000
	err = client.ProduceSync(context.Background(),
		later([]byte("order-1"), []byte("close"), "delay-ms", text),
		later([]byte("order-2"), []byte("close"), "deliver-at", strconv.AppendInt(nil, due, 10)),
		later(nil, []byte("no key"), "delay-ms", text),
		later([]byte("order-4"), nil, "delay-ms", text),
		later([]byte("order-5"), []byte("close"), "delay-ms", binary.BigEndian.AppendUint64(nil, 30000)),
	).FirstErr()
	if err != nil {
		log.Fatal(err)
	}

	key := []byte("order-9")
	name := []byte("close-order-9")
	timer := &kgo.Record{Topic: "orders-delay", Key: key, Value: []byte("close"), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("orders")},
		{Key: "delay-ms", Value: []byte("1800000")},
		{Key: "delay-name", Value: name},
	}}
	// When the order is paid:
	cancel := &kgo.Record{Topic: "orders-delay", Key: key, Headers: []kgo.RecordHeader{{Key: "delay-cancel", Value: name}}}
	err = client.ProduceSync(context.Background(), timer, cancel).FirstErr()
	if err != nil {
		log.Fatal(err)
	}
}
