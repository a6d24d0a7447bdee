package forward

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// keeper is a fake producer that keeps the records, as a connection does that has not written them yet.
type keeper struct {
	resolver
	records []delay.Outgoing
}

// Produce implements Producer.
func (p *keeper) Produce(_ string, records []delay.Outgoing) {
	p.records = append(p.records, records...)
}

func TestHeadersAreReusedOnlyAfterProducerHasReleasedThem(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	p := &keeper{}
	p.answer = func(string) *kafkaio.Error { return nil }
	f := New(Options{}, p, time.Now, func() time.Duration { return time.Second }, zap.NewNop(), nil)
	defer f.Close()
	port := f.Open("orders-delay", 0, &delay.Rules{})
	defer port.Close()
	port.SetLease(math.MaxInt64)
	id := func(r delay.Outgoing) string { return arrival{Outgoing: r}.header(delay.HeaderDelayID) }
	var held []delay.Outgoing
	var ids []string
	seen := map[*delay.Header]bool{}
	reused := false
	for round := range int64(100) {
		for port.Send("orders", entries(round*chunk, chunk, 10)) == 0 {
			<-port.Ready()
		}
		var acks []kafkaio.Ack
		for _, r := range p.records {
			acks = append(acks, kafkaio.Ack{Tag: r.Tag, Released: true})
		}
		reused = reused || seen[&p.records[0].Headers[0]]
		seen[&p.records[0].Headers[0]] = true
		if i := random.IntN(len(acks)); round%2 == 0 {
			held = append(held, p.records[i])
			ids = append(ids, id(p.records[i]))
			acks[i].Released = false
			if round%4 == 0 {
				acks[i].Err = &kafkaio.Error{Class: kafkaio.Aborted, Err: errDown}
			}
			acks = slices.Concat(acks, acks[:i], acks[i+1:]) // A repeated ack must not count for the held record.
		}
		p.records = nil
		f.Acks(acks)
		port.Drain(func(bucket.Entry, delay.Outcome) {})
	}

	require.True(t, reused)
	for i, r := range held {
		require.NotEmpty(t, ids[i])
		require.Equal(t, ids[i], id(r))
	}
}
