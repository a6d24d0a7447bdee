package connection

import (
	"context"
	"testing"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"delay-scheduler/internal/testing/testkafka"
)

// The select between the cancelled context and the first result is random, so the test repeats it.
func TestCancelledRequestLeaksNoConn(t *testing.T) {
	fake := testkafka.Fake(t, kfake.NumBrokers(1))
	a := NewAnyBroker(Options{Brokers: fake.Addrs()}.Config("test"), fake.Addrs())
	defer a.Close()
	metadata := func(b *sarama.Broker) (*sarama.MetadataResponse, error) {
		return b.GetMetadata(&sarama.MetadataRequest{Version: 1})
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for range 20 {
		_, err := RequestAny(t.Context(), a, metadata)
		require.NoError(t, err)
		link := a.idle
		require.NotNil(t, link)
		_, err = RequestAny(ended, a, metadata)
		require.Error(t, err)
		a.wg.Wait()
		connected, _ := link.Broker.Connected()
		require.True(t, !connected || a.idle == link, "it is open and nobody has it")
	}
}

// Each lookup of a missing topic switches to another broker, and clients can name any number of missing topics. So
// a switch must not open a new connection every time.
func TestSwitchingBrokersReusesOpenConnections(t *testing.T) {
	fake := testkafka.Fake(t, kfake.NumBrokers(2))
	a := NewAnyBroker(Options{Brokers: fake.Addrs()}.Config("test"), fake.Addrs())
	defer a.Close()
	a.SetBrokers(fake.Addrs())
	var asked []*sarama.Broker
	for range 20 {
		b, err := RequestAny(t.Context(), a, func(b *sarama.Broker) (*sarama.Broker, error) {
			_, err := b.GetMetadata(&sarama.MetadataRequest{Version: 1})
			return b, err
		})
		require.NoError(t, err)
		asked = append(asked, b)
		a.Rotate()
	}
	require.NotEqual(t, asked[0].Addr(), asked[1].Addr())
	for i, b := range asked[2:] {
		require.True(t, asked[i] == b, "it is another connection")
	}
	a.paired = a.paired.Add(-alternateFor)
	a.Rotate()
	require.Nil(t, a.idle, "others have to have their say")
}
