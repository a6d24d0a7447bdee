package security

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
)

// watchedConn is a connection that, once it has reauthenticated twice, records which client sends which request types.
type watchedConn struct {
	net.Conn
	logins int
	seen   *sync.Map
}

// Write parses each call as one Kafka request, which is how sarama writes them.
func (c *watchedConn) Write(request []byte) (int, error) {
	key := kmsg.Key(binary.BigEndian.Uint16(request[4:]))
	clientID := string(request[14:][:binary.BigEndian.Uint16(request[12:])])
	if key == kmsg.SASLHandshake {
		c.logins++
	} else if c.logins > 2 {
		c.seen.Store(fmt.Sprint(strings.TrimPrefix(clientID, connection.DefaultClientID+"-"), " ", key.Name()), true)
	}
	return c.Conn.Write(request)
}

type idleMember struct{}

func (idleMember) Quiesce(context.Context)                 {}
func (idleMember) Release(context.Context)                 {}
func (idleMember) Assign(kafkaio.Session, []kafkaio.Claim) {}

func reauthentication(t *testing.T, b *testkafka.Cluster, issuer *testkafka.Issuer) {
	w := newWorld(t, b, "scheduler")
	w.file("client.secret", password)
	c := w.fromThePage(0, issuer)
	c.Kafka.Brokers, c.Kafka.TLS.Enabled = b.ListenerAddrs(readable), false
	o, seen := setup.Cluster(c, zap.NewNop()), &sync.Map{}
	o.Client = nil // The process's client would not use the dialer.
	o.Dialer = testkafka.DialFunc(func(network, address string) (net.Conn, error) {
		conn, err := net.Dial(network, address)
		return &watchedConn{Conn: conn, seen: seen}, err
	})
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()

	group, err := group.New(group.Options{
		Options: o, ID: w.name, SessionTimeout: 30 * time.Second, RebalanceTimeout: time.Minute,
		Match: func(topic string) bool { return topic == w.source() },
	}, idleMember{}, zap.NewNop(), nil)
	require.NoError(t, err)
	running.Go(func() { require.NoError(t, group.Run(ctx)) })
	fetcher, err := fetch.New(fetch.Options{Options: o}, zap.NewNop(), nil)
	require.NoError(t, err)
	defer fetcher.Close()
	stream := fetcher.Open(w.source(), 0, 0)
	defer stream.Close()
	admin, err := kafkaadmin.New(o)
	require.NoError(t, err)
	defer admin.Close()
	writer, err := produce.NewWriter(ctx, o, w.target(), 1)
	require.NoError(t, err)
	defer writer.Close()

	written := 0
	for _, want := range []string{"produce Produce", "fetch Fetch", "group Heartbeat", "admin Metadata"} {
		for _, ok := seen.Load(want); !ok; _, ok = seen.Load(want) {
			require.NoError(t, ctx.Err(), "no connection sent %q after its second reauthentication", want)
			_, err := admin.ClusterID(ctx)
			require.NoError(t, err)
			require.NoError(t, writer.Write(ctx, delay.Outgoing{Topic: w.target(), Value: []byte("v")}))
			require.NoError(t, (<-writer.Results()).Err)
			written++
			select {
			case <-stream.Batches():
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
	w.arrived(written)
}

// agedConn reports a write of records well after its first SASL session has expired. The broker would have closed it by then,
// had it not logged in again.
type agedConn struct {
	net.Conn
	opened  time.Time
	renewed *atomic.Bool
}

func (c agedConn) Write(encrypted []byte) (int, error) {
	const session = 3 * time.Second // of the default listener
	if len(encrypted) > 1000 && time.Since(c.opened) > session+time.Second {
		c.renewed.Store(true)
	}
	return c.Conn.Write(encrypted)
}

func codecsOverTLS(t *testing.T, b *testkafka.Cluster) {
	w := newWorld(t, b, user)
	c := w.settings("")
	c.Kafka.TLS.CertFile, c.Kafka.TLS.KeyFile = b.Authority().Issue(t, "codecs").Files(t)
	type client struct {
		*produce.BatchWriter
		renewed atomic.Bool
	}
	var clients []*client
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		one := new(client)
		o := produce.Options{Options: setup.Cluster(c, zap.NewNop()), Compression: codec, Patience: patience}
		o.Client = nil // The process's client would not use the dialer.
		o.Dialer = testkafka.DialFunc(func(network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			return agedConn{Conn: conn, opened: time.Now(), renewed: &one.renewed}, err
		})
		var err error
		one.BatchWriter, err = produce.NewBatchWriter(o, nil, zap.NewNop())
		require.NoError(t, err)
		defer one.Close()
		clients = append(clients, one)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()

	var want [][]byte
	for renewed := false; !renewed; <-tick.C {
		renewed = true
		for _, one := range clients {
			value := make([]byte, 20_000) // more than one TLS record
			_, _ = rand.Read(value)
			var result produce.Written
			require.NoError(t, one.Write(ctx, map[string][]delay.Outgoing{w.target(): {{Value: value, Tag: &result}}}))
			require.NoError(t, result.Err)
			want = append(want, value)
			renewed = renewed && one.renewed.Load()
		}
	}

	for i, r := range testkafka.ReadExactly(t, b, w.target(), len(want)) {
		require.True(t, bytes.Equal(want[i], r.Value), "record %d", i)
	}
}
