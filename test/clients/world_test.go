//go:build clients

package clients

import (
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// address is the broker of the examples.
const address = "127.0.0.1:9092"

// world is the fixture: a broker at the examples' address, and a running scheduler.
type world struct {
	real       bool
	partitions int    // of the topics that the tests make
	group      string // the scheduler's group.id
}

func (world) Addrs() []string { return []string{address} }

// topics are created before the test starts. The examples use the first three.
var topics = []string{"orders-delay", "orders", "orders-dlq", "keys-delay", "keys", "keys-dlq", "straight", "reports-schedule"}

// listen binds the examples' address, and fails the test if it is in use.
func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", address)
	require.NoError(t, err, "%s is in use by another process (a Kafka, or scheduler dev?). "+
		"The examples name that address, so they cannot be run: stop that process", address)
	return l
}

// onApacheKafka starts Apache Kafka, and a scheduler with the README's configuration.
func onApacheKafka(t *testing.T) world {
	t.Helper()
	ok, why := testkafka.Available()
	require.True(t, ok, why)
	l := listen(t)
	c := testkafka.Start(t)
	go forward(l, c.Addrs()[0])
	t.Cleanup(func() { l.Close() })
	w := world{real: true, partitions: 12, group: "orders-scheduler"}
	for _, topic := range topics {
		c.CreateTopic(topic, w.partitions, testkafka.LogAppendTime())
	}
	shell(t, t.TempDir(), "topics create")
	file := write(t, t.TempDir(), "scheduler.yaml", smallestConfig(t))
	start(t, "run", "-c", file)
	return w
}

// forward proxies bootstrap connections to the broker. Clients then use the broker's advertised address.
func forward(l net.Listener, to string) {
	for {
		client, err := l.Accept()
		if err != nil {
			return // closed at the end of the test
		}
		go func() {
			defer client.Close()
			broker, err := net.Dial("tcp", to)
			if err != nil {
				return
			}
			defer broker.Close()
			go func() {
				_, _ = io.Copy(broker, client) // A client's disconnect closes both directions.
				broker.Close()
			}()
			_, _ = io.Copy(client, broker)
		}()
	}
}

// onDev starts `scheduler dev`.
func onDev(t *testing.T) world {
	t.Helper()
	listen(t).Close()
	args := append([]string{"dev", "--data", t.TempDir()}, devFlags(t)...)
	for _, topic := range topics[3:] {
		args = append(args, "--topic", topic)
	}
	start(t, args...)
	return world{partitions: 4, group: config.Default().Group.ID} // dev's defaults
}

// start runs the scheduler and waits until it is ready.
func start(t *testing.T, args ...string) {
	t.Helper()
	http, err := port.Free()
	require.NoError(t, err)
	cmd := exec.Command(testproc.Scheduler(t), args...)
	if args[0] == "dev" {
		cmd.Args = append(cmd.Args, "--http", http)
	}
	cmd.Env = append(os.Environ(), "SCHEDULER_HTTP_LISTEN="+http, "SCHEDULER_LOG_FORMAT=console")
	p := testproc.Run(t, cmd)
	t.Cleanup(func() { require.NoError(t, p.Stop(os.Interrupt, patience)) })
	require.NoError(t, p.AwaitReady(t.Context(), http, patience))
}

// arrival is a consumed record with the time at which it was received.
type arrival struct {
	*kgo.Record
	seen int64 // epoch ms
}

// reader reads a topic from now on to the end of the test.
type reader struct {
	t     *testing.T
	topic string

	mu   sync.Mutex // protects got
	got  []arrival
	more chan struct{} // signals that got has grown
}

func (w world) read(t *testing.T, topic string) *reader {
	t.Helper()
	r := &reader{t: t, topic: topic, more: make(chan struct{}, 1)}
	client := testkafka.Client(t, w, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			r.add(client.PollFetches(ctx).Records())
		}
	}()
	t.Cleanup(func() { cancel(); <-done })
	return r
}

func (r *reader) add(records []*kgo.Record) {
	now := time.Now().UnixMilli()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range records {
		r.got = append(r.got, arrival{rec, now})
	}
	select {
	case r.more <- struct{}{}:
	default: // A signal is already pending.
	}
}

func (r *reader) all() []arrival {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]arrival(nil), r.got...)
}

// quiet is how long exactly waits for unexpected extra records.
const quiet = 2 * time.Second

// exactly waits for n records, and fails if more arrive.
func (r *reader) exactly(n int, within time.Duration) []arrival {
	r.t.Helper()
	deadline := time.NewTimer(within)
	defer deadline.Stop()
	for len(r.all()) < n {
		select {
		case <-r.more:
		case <-deadline.C:
			require.Len(r.t, r.all(), n, "records in %s after %v", r.topic, within)
		}
	}
	still := time.NewTimer(quiet)
	defer still.Stop()
	<-still.C
	require.Len(r.t, r.all(), n, "records in %s", r.topic)
	return r.all()
}
