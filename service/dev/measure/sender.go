package measure

import (
	"context"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/dev/load"
)

// Sender writes records through the scheduler's producer. It is safe for concurrent use.
type Sender struct{ sender *load.Sender }

// NewSender returns a Sender, which connects when it is first used.
func NewSender(o produce.Options) (*Sender, error) {
	s, err := load.NewSender(o)
	return &Sender{s}, err
}

// Send queues records for the topic, and overwrites their Tag field. It blocks while load.InFlight bytes are unacknowledged.
// It returns the first error of any record sent so far.
func (s *Sender) Send(ctx context.Context, topic string, records []delay.Outgoing) error {
	return s.sender.Send(ctx, topic, records)
}

// Resolve waits until a topic can be written to.
func (s *Sender) Resolve(ctx context.Context, topic string) error {
	return s.sender.Resolve(ctx, topic)
}

// Close waits until all records are acknowledged, or ctx ends. It may be called again.
func (s *Sender) Close(ctx context.Context) error { return s.sender.Close(ctx) }

// Payload returns the size of the records' keys, values and headers, in bytes.
func Payload(records []delay.Outgoing) int64 { return load.Payload(records) }

// Noise appends n incompressible bytes to b. The same seed gives the same bytes.
func Noise(b []byte, seed uint64, n int) []byte { return load.Noise(b, seed, n) }
