// Package devbroker is the embedded Kafka broker of `scheduler dev`, the demos and tests. It runs inside this
// process, in memory or on a data directory that survives restarts and kill -9.
//
// It is no replacement for a real broker. There is one replica, and there are no limits on commit metadata or on a client's
// rate.
//
// A Broker is safe for concurrent use. Close ends its goroutines.
//
// Applications can rely on [Start], [Options], [Topic], [Broker.Addr] and [Broker.Close]. The other names are exported for the
// service, and may change in any release.
package devbroker

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/internal/fakebroker/devcluster"
	"delay-scheduler/internal/fakebroker/fakecluster"
)

const (
	// minSessionTimeout is short, so that a crashed group member is detected quickly. With Kafka's default of 6 s,
	// every demo of a crash would have to wait.
	minSessionTimeout = 100 * time.Millisecond
	// maxSessionTimeout is a real broker's default.
	maxSessionTimeout = 30 * time.Minute
)

// Topic is a topic that Start creates if it does not exist.
type Topic struct {
	Name       string
	Partitions int // 0: the broker's default
}

// Options are the settings of a Broker.
type Options struct {
	// Listen is the address as host:port. Port 0 picks a free port. A wildcard host is advertised as 127.0.0.1, so
	// only clients on this machine can use the broker. Default 127.0.0.1:0.
	Listen string
	// Advertise is the address that clients of Listen are told to use, as host:port. Default: that of Listen.
	Advertise string
	// Clock prepares the broker for a test clock, which decides the timestamps instead of message.timestamp.type. It may be nil.
	Clock *Clock
	// DataDir is the directory for all data, which is synced to disk before a write is acknowledged. Records in it are
	// deleted only if their topic sets a retention. If DataDir is empty, all data is in memory.
	DataDir string
	// Topics are created by Start if they do not exist.
	Topics []Topic
	// TopicConfigs has the settings with which Start creates Topics, by topic name. An existing topic is not changed.
	TopicConfigs map[string]map[string]string
	// DefaultConfigs returns the settings of a new topic that is not in TopicConfigs, also one that is created on first use.
	// It may be nil.
	DefaultConfigs func(topic string) map[string]string
	// DefaultPartitions returns the partition count of a topic that is created without one, or 0 for Partitions. It may be nil.
	DefaultPartitions func(topic string) int
	// AutoCreate creates a missing topic when a client's metadata request allows it, like Kafka's
	// auto.create.topics.enable.
	AutoCreate bool
	// AutoCreateAlways creates a missing topic even if the client's metadata request forbids auto-creation. The scheduler
	// always forbids it, because on a real cluster a mistyped target must not become a topic. The repartition topics of
	// Kafka Streams are an exception.
	AutoCreateAlways bool
	// Partitions is the partition count of a topic that is created without one. Default 4.
	Partitions int
	// Log receives the broker's warnings and errors, such as failed writes. By default they are discarded.
	Log *zap.Logger
}

// Broker is a running embedded Kafka broker.
type Broker struct {
	cluster    *fakecluster.Cluster
	addr       string
	listener   *listener
	stamper    *stamper // nil without Options.Clock
	partitions int
	lock       *dirLock // nil without a data directory
	log        *zap.Logger
	// hasClock is true with Options.Clock. A topic that the broker creates without settings then has unlimited retention.
	hasClock bool
	options  *Options // a pointer, so that Broker stays comparable

	closeOnce sync.Once
}

// Start starts a broker. It checks the address and the data directory before it changes any data. Its errors tell the
// user what to change.
func Start(o Options) (*Broker, error) {
	o = o.withDefaults()
	listener, err := newListener(o)
	if err != nil {
		return nil, err
	}
	b := &Broker{
		addr:       listener.public.Addr().String(),
		listener:   listener,
		partitions: o.Partitions,
		log:        o.Log.Named("devbroker"),
		hasClock:   o.Clock != nil,
		options:    &o,
	}
	if o.DataDir != "" {
		if b.lock, err = openDataDir(o.DataDir); err != nil {
			return nil, errors.Join(err, listener.Close())
		}
	}
	b.cluster, err = fakecluster.New(b.settings(o, listener)...)
	if err != nil {
		err = fmt.Errorf("start the embedded broker%s: %w", in(o.DataDir), err)
		return nil, errors.Join(err, ignoreClosed(listener.Close()), b.lock.release())
	}
	if o.DataDir != "" {
		if err := b.keepRecords(); err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	if o.Clock == nil {
		b.honourAppendTime()
	}
	if o.AutoCreate || o.AutoCreateAlways {
		b.createOnFirstUse(o.AutoCreateAlways)
	}
	for _, t := range o.Topics {
		if err := b.createTopic(t, o.TopicConfigs[t.Name]); err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	if o.Clock != nil {
		if err := b.restamp(o.Clock); err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	return b, nil
}

func (o Options) withDefaults() Options {
	if o.Listen == "" {
		o.Listen = "127.0.0.1:0"
	}
	if o.Partitions <= 0 {
		o.Partitions = devcluster.Partitions
	}
	if o.Log == nil {
		o.Log = zap.NewNop()
	}
	return o
}

func (b *Broker) settings(o Options, listener net.Listener) []kfake.Opt {
	settings := []kfake.Opt{
		kfake.NumBrokers(1),
		kfake.ClusterID(devcluster.ID),
		kfake.DefaultNumPartitions(o.Partitions),
		kfake.BrokerConfigs(map[string]string{ // DescribeConfigs would not show kfake's options for these limits.
			"group.min.session.timeout.ms": fmt.Sprint(minSessionTimeout.Milliseconds()),
			"group.max.session.timeout.ms": fmt.Sprint(maxSessionTimeout.Milliseconds()),
		}),
		kfake.ListenFn(func(string, string) (net.Listener, error) { return listener, nil }),
		kfake.WithLogger(logger{b.log}),
	}
	if o.DataDir != "" {
		settings = append(settings, kfake.DataDir(o.DataDir))
	}
	if o.DataDir != "" && o.Clock == nil {
		settings = append(settings, kfake.SyncWrites())
	}
	return settings
}

// Addr returns the address on which the broker listens, as host:port.
func (b *Broker) Addr() string { return b.addr }

// Close stops the broker and waits until everything is written. It may be called again.
func (b *Broker) Close() error {
	var err error
	b.closeOnce.Do(func() {
		b.cluster.Close()
		err = b.lock.release()
	})
	return err
}

func (b *Broker) client() (*kgo.Client, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.LocalAddr()))
	if err != nil {
		return nil, fmt.Errorf("connect to the embedded broker: %w", err)
	}
	return client, nil
}

func in(dir string) string {
	if dir == "" {
		return ""
	}
	return " in " + dir
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

func portInUse(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }
