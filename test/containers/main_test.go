package containers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	dockernet "github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/network"
	"github.com/testcontainers/testcontainers-go/wait"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// images returns the names of the images that run.sh built, or skips the test.
func images(t *testing.T) (kafka, scheduler string) {
	t.Helper()
	kafka, scheduler = os.Getenv("KAFKA_IMAGE"), os.Getenv("SCHEDULER_IMAGE")
	if kafka == "" || scheduler == "" {
		t.Skip("no images: run make test-containers")
	}
	return kafka, scheduler
}

// world is the fixture: a Docker network with a broker, and one test's topics.
type world struct {
	t         *testing.T
	name      string
	network   string
	scheduler string // name of the scheduler's image
	brokers   string // broker address on the host
	client    *kgo.Client
	docker    *testcontainers.DockerClient
}

// inside is the broker's address within the Docker network.
const inside = "kafka:19092"

func newWorld(t *testing.T) *world {
	t.Helper()
	kafka, scheduler := images(t)
	n, err := network.New(t.Context())
	testcontainers.CleanupNetwork(t, n)
	require.NoError(t, err)
	w := &world{t: t, network: n.Name, scheduler: scheduler}
	w.docker, err = testcontainers.NewDockerClientWithOpts(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.docker.Close() })
	broker := w.startKafka(kafka)
	w.client, err = kgo.NewClient(kgo.SeedBrokers(w.brokers), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, err)
	t.Cleanup(w.client.Close)
	w.awaitKafka(broker)
	return w
}

// awaitKafka waits until the broker would create a topic. An open port says nothing, because
// Docker's proxy accepts connections as soon as the container exists.
func (w *world) awaitKafka(c testcontainers.Container) {
	w.t.Helper()
	await(w.t, brokerTimeout, "the broker", func(ctx context.Context) error {
		require.True(w.t, w.inspect(c).State.Running, "the broker has exited")
		topics, err := kadm.NewClient(w.client).ValidateCreateTopics(ctx, 1, 1, nil, "ready")
		return errors.Join(err, topics.Error())
	})
}

// startKafka advertises a port of the host that is chosen beforehand, because a broker
// has to know it when it starts.
func (w *world) startKafka(image string) testcontainers.Container {
	w.t.Helper()
	port := freePort(w.t)
	w.brokers = net.JoinHostPort("127.0.0.1", port)
	c, err := testcontainers.GenericContainer(w.t.Context(), testcontainers.GenericContainerRequest{
		Started: true,
		ContainerRequest: testcontainers.ContainerRequest{
			Image:          image,
			Networks:       []string{w.network},
			NetworkAliases: map[string][]string{w.network: {"kafka"}},
			ExposedPorts:   []string{"9092/tcp"},
			HostConfigModifier: func(h *container.HostConfig) {
				// Other tests build images meanwhile, and an fsync behind their writes can stall the broker for seconds.
				h.Tmpfs = map[string]string{"/var/lib/kafka/data": "uid=1000"}
				h.PortBindings = dockernet.PortMap{dockernet.MustParsePort("9092/tcp"): []dockernet.PortBinding{{HostPort: port}}}
			},
			Env: map[string]string{
				"CLUSTER_ID":                                     "4L6g3nShT-eMCtK--X86sw",
				"KAFKA_NODE_ID":                                  "1",
				"KAFKA_PROCESS_ROLES":                            "broker,controller",
				"KAFKA_CONTROLLER_QUORUM_VOTERS":                 "1@localhost:9093",
				"KAFKA_CONTROLLER_LISTENER_NAMES":                "CONTROLLER",
				"KAFKA_LISTENERS":                                "INTERNAL://:19092,HOST://:9092,CONTROLLER://:9093",
				"KAFKA_ADVERTISED_LISTENERS":                     "INTERNAL://" + inside + ",HOST://" + w.brokers,
				"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP":           "INTERNAL:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT",
				"KAFKA_INTER_BROKER_LISTENER_NAME":               "INTERNAL",
				"KAFKA_LOG_DIRS":                                 "/var/lib/kafka/data",
				"KAFKA_AUTO_CREATE_TOPICS_ENABLE":                "false",
				"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR":         "1",
				"KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR": "1",
				"KAFKA_TRANSACTION_STATE_LOG_MIN_ISR":            "1",
				"KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS":         "0",
			},
		},
	})
	testcontainers.CleanupContainer(w.t, c, testcontainers.StopTimeout(0))
	require.NoError(w.t, err)
	w.logsOnFailure(c)
	return c
}

func (w *world) logsOnFailure(c testcontainers.Container) {
	w.t.Cleanup(func() {
		if !w.t.Failed() {
			return
		}
		logs, err := c.Logs(context.Background())
		if err != nil {
			return
		}
		defer logs.Close()
		text, _ := io.ReadAll(logs)
		w.t.Logf("the container said:\n%s", bytes.TrimSpace(text))
	})
}

// create creates the test's topics with LogAppendTime.
func (w *world) create(suffixes ...string) {
	w.t.Helper()
	var topics []string
	for _, s := range suffixes {
		topics = append(topics, w.topic(s))
	}
	logAppendTime := "LogAppendTime"
	config := map[string]*string{"message.timestamp.type": &logAppendTime}
	admin := kadm.NewClient(w.client)
	await(w.t, timeout, fmt.Sprint("topics ", topics), func(ctx context.Context) error {
		all, err := admin.CreateTopics(ctx, 2, 1, config, topics...)
		if err != nil {
			return err
		}
		for _, topic := range all {
			if topic.Err != nil && !errors.Is(topic.Err, kerr.TopicAlreadyExists) {
				return topic.Err
			}
		}
		// The controller answers before the broker knows the topics.
		ends, err := admin.ListEndOffsets(ctx, topics...)
		if slices.ContainsFunc(topics, func(topic string) bool { return len(ends[topic]) < 2 }) {
			err = errors.Join(err, fmt.Errorf("partitions are missing from %v", ends))
		}
		return errors.Join(err, ends.Error())
	})
}

// start runs the image as docs/operate/operations.md recommends: with its default command, a mounted
// configuration, a read-only root and no capabilities. It adds the lines in more to the configuration.
func (w *world) start(more ...string) testcontainers.Container {
	w.t.Helper()
	return w.startWith(nil, more...)
}

// startWith is like start, with environment variables.
func (w *world) startWith(env map[string]string, more ...string) testcontainers.Container {
	w.t.Helper()
	return w.startOn(func(*container.HostConfig) {}, env, more...)
}

// startOn is like startWith, and lets host change the container's limits and mounts.
func (w *world) startOn(host func(*container.HostConfig), env map[string]string, more ...string) testcontainers.Container {
	w.t.Helper()
	dir := w.t.TempDir()
	require.NoError(w.t, os.Chmod(dir, 0o755)) // The container's user has to reach it.
	path := filepath.Join(dir, "scheduler.yaml")
	require.NoError(w.t, os.WriteFile(path, []byte(w.config()+strings.Join(more, "\n")), 0o644))
	require.NoError(w.t, os.Chmod(filepath.Dir(dir), 0o755))
	c, err := testcontainers.GenericContainer(w.t.Context(), testcontainers.GenericContainerRequest{
		Started: true,
		ContainerRequest: testcontainers.ContainerRequest{
			Image:    w.scheduler,
			Networks: []string{w.network},
			Env:      env,
			HostConfigModifier: func(h *container.HostConfig) {
				h.ReadonlyRootfs = true
				h.CapDrop = []string{"ALL"}
				h.SecurityOpt = []string{"no-new-privileges:true"}
				h.Memory = 512 << 20
				h.Binds = []string{path + ":/etc/delay-scheduler/scheduler.yaml:ro"}
				host(h)
			},
			// The image's own health check: it runs scheduler health in the container.
			WaitingFor: wait.ForHealthCheck().WithStartupTimeout(timeout),
		},
	})
	testcontainers.CleanupContainer(w.t, c)
	require.NoError(w.t, err)
	w.logsOnFailure(c)
	return c
}

// in returns a fixture with its own topics and group on the same broker.
func (w *world) in(t *testing.T, name string) *world {
	t.Helper()
	own := *w
	own.t, own.name = t, name
	own.create("delay", "retry", "dlq", "target")
	return &own
}

// topic returns the name of the test's topic with the given suffix.
func (w *world) topic(suffix string) string { return w.name + "-" + suffix }

func (w *world) config() string {
	return fmt.Sprintf(`
kafka: {brokers: [%q], metadata_refresh: 1s}
group: {id: %[2]s, session_timeout: 20s}
sources:
  - topics: [%[2]s-delay]
targets: {allow: [%[2]s-target, %[2]s-missing]}
`, inside, w.name)
}

// run runs one command in the image and returns what it printed.
func (w *world) run(env map[string]string, args ...string) (code int, output string) {
	w.t.Helper()
	c, err := testcontainers.GenericContainer(w.t.Context(), testcontainers.GenericContainerRequest{
		Started: true,
		ContainerRequest: testcontainers.ContainerRequest{
			Image: w.scheduler, Networks: []string{w.network}, Cmd: args, Env: env,
			HostConfigModifier: func(h *container.HostConfig) {
				h.ReadonlyRootfs = true
				h.CapDrop = []string{"ALL"}
			},
			WaitingFor: wait.ForExit().WithExitTimeout(timeout),
		},
	})
	testcontainers.CleanupContainer(w.t, c)
	require.NoError(w.t, err)
	logs, err := c.Logs(w.t.Context())
	require.NoError(w.t, err)
	defer logs.Close()
	text, err := io.ReadAll(logs)
	require.NoError(w.t, err)
	return w.inspect(c).State.ExitCode, string(text)
}

func (w *world) inspect(c testcontainers.Container) container.InspectResponse {
	w.t.Helper()
	r, err := w.docker.ContainerInspect(w.t.Context(), c.GetContainerID(), client.ContainerInspectOptions{})
	require.NoError(w.t, err)
	return r.Container
}

// kill sends SIGKILL to a container and waits for its exit.
func (w *world) kill(c testcontainers.Container) {
	w.t.Helper()
	_, err := w.docker.ContainerKill(w.t.Context(), c.GetContainerID(), client.ContainerKillOptions{Signal: "KILL"})
	require.NoError(w.t, err)
	await(w.t, timeout, "the exit", func(context.Context) error {
		if state := w.inspect(c).State; state.Running {
			return fmt.Errorf("the container is %s", state.Status)
		}
		return nil
	})
}

// later returns a source record with the given delay, for the test's topic with the suffix target.
func (w *world) later(partition int32, target string, delay time.Duration, value string) *kgo.Record {
	return &kgo.Record{
		Topic: w.topic("delay"), Partition: partition, Value: []byte(value),
		Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte(w.topic(target))},
			{Key: "delay-ms", Value: strconv.AppendInt(nil, delay.Milliseconds(), 10)},
		},
	}
}

// read consumes a topic until enough returns true, and returns the records.
func (w *world) read(suffix string, enough func([]*kgo.Record) bool) []*kgo.Record {
	w.t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(w.brokers), kgo.ConsumeTopics(w.topic(suffix)), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	require.NoError(w.t, err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(w.t.Context(), timeout)
	defer cancel()
	var all []*kgo.Record
	for !enough(all) {
		fetches := c.PollFetches(ctx)
		require.NoError(w.t, ctx.Err(), "%d records in %s after %v", len(all), w.topic(suffix), timeout)
		all = append(all, fetches.Records()...)
	}
	return all
}

func header(t *testing.T, r *kgo.Record, key string) string {
	t.Helper()
	for _, h := range r.Headers {
		if h.Key == key {
			return string(h.Value)
		}
	}
	require.Fail(t, fmt.Sprintf("no header %s", key))
	return ""
}

func freePort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	_, port, _ := strings.Cut(l.Addr().String(), ":")
	return port
}
