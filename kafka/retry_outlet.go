package kafka

import (
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/retry"
)

type retryOutlet struct{ producer *produce.Producer }

// Send implements retry.Outlet.
func (o retryOutlet) Send(rec delay.Outgoing, done func(error)) {
	rec.Tag = done
	o.producer.Produce(rec.Topic, []delay.Outgoing{rec})
}

// sendDone is the kafkaio.Sink of the retry consumer's producer. It calls the callback of each acknowledged record.
func sendDone(acks []kafkaio.Ack) {
	for i := range acks {
		done := acks[i].Tag.(func(error)) // Send stored the callback as the tag.
		done(retry.ProduceError(acks[i].Err, acks[i].Uncertain))
	}
}
