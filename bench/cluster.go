package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/testing/testkafka"
)

const (
	partitions = 12
	// heap is the JVM heap of the broker that the benchmark starts, in MB. It matches a small production broker.
	heap = 1024
	// tlsListener is the name of the TLS listener of the broker that the benchmark starts.
	tlsListener = "SECURE"
	// adminWait is the timeout of one admin request on a busy machine.
	adminWait = 60 * time.Second
)

type cluster struct {
	brokers []string
	version string
	admin   *kafkaadmin.Admin
	server  *testkafka.Server // nil with -brokers
	created int               // number of topics created so far

	compression string // of the records that senders write; "": none
}

// openCluster connects to the given brokers, or starts a broker if the list is empty.
func openCluster(brokers []string) (*cluster, error) {
	c := &cluster{brokers: brokers, version: cmp.Or(os.Getenv(testkafka.EnvBrokersVersion), "of unknown version")}
	if len(brokers) == 0 {
		if ok, why := testkafka.Available(); !ok {
			return nil, fmt.Errorf("start a broker: %s: use -brokers to name a running one", why)
		}
		server, err := testkafka.Launch(testkafka.WithOptimizer(), testkafka.WithHeap(heap), testkafka.WithListener(tlsListener, testkafka.Listener{TLS: true}))
		if err != nil {
			return nil, err
		}
		c.server, c.brokers, c.version = server, server.Addrs(), server.Version()
	}
	admin, err := kafkaadmin.New(c.options())
	if err != nil {
		return nil, errors.Join(err, c.close())
	}
	c.admin = admin
	return c, nil
}

func (c *cluster) options() connection.Options {
	return connection.Options{Brokers: c.brokers, ClientID: "bench"}
}

func (c *cluster) close() error {
	if c.admin != nil {
		c.admin.Close()
	}
	if c.server != nil {
		return c.server.Close()
	}
	return nil
}

var topicConfig = map[string]string{
	"message.timestamp.type": "LogAppendTime",
	"retention.ms":           "-1", // Deleting segments would disturb a measurement.
}

// topicName returns a unique name that ends in suffix.
func (c *cluster) topicName(suffix string) string {
	c.created++
	return "bench-" + strconv.FormatInt(time.Now().UnixMilli(), 36) + "-" + strconv.Itoa(c.created) + "-" + suffix
}

// createTopic creates a topic with broker timestamps, and returns its name.
func (c *cluster) createTopic(ctx context.Context, suffix string, partitions int) string {
	name := c.topicName(suffix)
	ctx, cancel := context.WithTimeout(ctx, adminWait)
	defer cancel()
	check(c.admin.CreateTopic(ctx, name, int32(partitions), -1, topicConfig))
	return name
}

// deleteTopic deletes a topic, even if ctx has ended. For a delay topic it also deletes the internal topics of the scheduler
// that read it. Errors are ignored: leftover topics are easy to find by "bench-" in their names.
func (c *cluster) deleteTopic(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), adminWait)
	defer cancel()
	_ = c.admin.DeleteTopic(ctx, name)
	if strings.HasSuffix(name, "delay") {
		_ = c.admin.DeleteTopic(ctx, progressTopic(name))
		_ = c.admin.DeleteTopic(ctx, stateTopic(name))
		_ = c.admin.DeleteTopic(ctx, statusTopic(name))
	}
}

// progressTopic returns the default value of the scheduler setting progress.topic for a group.
func progressTopic(group string) string { return "__" + group + "-progress" }

// stateTopic returns the default value of the scheduler setting targets.state_topic for a group.
func stateTopic(group string) string { return "__" + group + "-targets" }

// statusTopic returns the default value of the scheduler setting status.topic for a group.
func statusTopic(group string) string { return "__" + group + "-status" }

// fixture owns the topics and processes of one run. Defer its close method.
type fixture struct {
	b              *bench
	source, target string
	moreTargets    []string // for a backlog with several targets
	cleanups       []func()
}

func (f *fixture) targets() []string { return append([]string{f.target}, f.moreTargets...) }

func (b *bench) fixture(ctx context.Context) *fixture {
	f := &fixture{b: b}
	if err := try(func() { f.source, f.target = f.topic(ctx, "delay"), f.topic(ctx, "target") }); err != nil {
		check(errors.Join(err, f.cleanUp()))
	}
	return f
}

// topic creates an additional topic, which is deleted when the fixture is closed.
func (f *fixture) topic(ctx context.Context, suffix string) string {
	return f.topicWith(ctx, suffix, partitions)
}

// topicWith is like topic, with the given number of partitions.
func (f *fixture) topicWith(ctx context.Context, suffix string, partitions int) string {
	name := f.b.cluster.createTopic(ctx, suffix, partitions)
	f.onClose(func() { f.b.cluster.deleteTopic(ctx, name) })
	return name
}

func (f *fixture) onClose(cleanup func()) { f.cleanups = append(f.cleanups, cleanup) }

// close stops the processes and deletes the topics. Errors from this cleanup are joined to the measurement's error, if any.
func (f *fixture) close() {
	recovered := recover()
	err := f.cleanUp()
	check(errors.Join(abortError(recovered), err))
}

func (f *fixture) cleanUp() (err error) {
	for _, cleanup := range slices.Backward(f.cleanups) {
		err = errors.Join(err, try(cleanup))
	}
	return err
}
