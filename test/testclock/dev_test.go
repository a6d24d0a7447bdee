package testclock

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testproc"
	clock "delay-scheduler/service/dev/testclock"
)

const (
	day     = 24 * time.Hour
	timeout = time.Minute
)

// dev is a running "scheduler dev --test-clock".
type dev struct {
	*testproc.Process

	Brokers string `json:"brokers"`
	HTTP    string `json:"http"`
	Config  string `json:"config"`

	t     *testing.T
	data  string
	token string
	stdin io.Closer
}

func start(t *testing.T, flags ...string) *dev { return startIn(t, t.TempDir(), flags...) }

func devArgs(data string, flags ...string) []string {
	return append([]string{"dev", "-o", "json", "--data", data, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"}, flags...)
}

func startIn(t *testing.T, data string, flags ...string) *dev {
	return launch(t, data, append(flags, "--test-clock")...)
}

func launch(t *testing.T, data string, flags ...string) *dev {
	cmd := exec.Command(testproc.Scheduler(t), devArgs(data, append(flags, "--stop-with-stdin")...)...)
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	d := &dev{Process: testproc.Run(t, cmd), t: t, data: data, stdin: stdin}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	require.NoError(t, d.Await(ctx, "the ready line", func() bool {
		for line := range strings.Lines(d.Output()) {
			if strings.HasPrefix(line, "{") && json.Unmarshal([]byte(line), d) == nil {
				return true
			}
		}
		return false
	}))
	token, _ := os.ReadFile(filepath.Join(data, clock.TokenFile)) // There is none if a token is configured.
	d.token = strings.TrimSpace(string(token))
	return d
}

func (d *dev) send(ctx context.Context, method, path, body string) (status int, answer string, err error) {
	req, err := http.NewRequestWithContext(ctx, method, d.HTTP+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	req.Header.Set("Content-Type", "application/json")
	if d.token != "" {
		req.Header.Set("Authorization", "Bearer "+d.token)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

func (d *dev) request(method, path, body string) (status int, answer string) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), timeout)
	defer cancel()
	status, answer, err := d.send(ctx, method, path, body)
	require.NoError(d.t, err)
	return status, answer
}

func call[T any](d *dev, method, path, body string) (v T) {
	d.t.Helper()
	status, answer := d.request(method, path, body)
	require.Equal(d.t, http.StatusOK, status, answer)
	require.NoError(d.t, json.Unmarshal([]byte(answer), &v))
	return v
}

func (d *dev) step(by string) clock.Result {
	d.t.Helper()
	return call[clock.Result](d, http.MethodPost, "/v1/dev/advance", `{"by":"`+by+`"}`)
}

// advance makes a step that nothing may block, and returns what it has sent.
func (d *dev) advance(by string) map[string]int {
	d.t.Helper()
	result := d.step(by)
	require.Empty(d.t, result.Blocked)
	sent := map[string]int{}
	for _, s := range result.Sent {
		sent[s.Topic] = s.Count
	}
	return sent
}

func (d *dev) offset() time.Duration {
	return time.Duration(call[clock.Reading](d, http.MethodGet, "/v1/dev/clock", "").OffsetMS) * time.Millisecond
}

func (d *dev) now() time.Time { return time.Now().Add(d.offset()) }

func run(t *testing.T, args ...string) (output string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, testproc.Scheduler(t), args...).CombinedOutput()
	return string(out), err
}

func (d *dev) cli(args ...string) string {
	d.t.Helper()
	out, err := run(d.t, append(args, "-c", d.Config)...)
	require.NoError(d.t, err, out)
	return out
}

func (d *dev) client(opts ...kgo.Opt) *kgo.Client {
	opts = append(opts, kgo.SeedBrokers(d.Brokers), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	c, err := kgo.NewClient(opts...)
	require.NoError(d.t, err)
	d.t.Cleanup(c.Close)
	return c
}

func (d *dev) produce(records ...*kgo.Record) {
	d.t.Helper()
	require.NoError(d.t, d.client().ProduceSync(d.t.Context(), records...).FirstErr())
}

// values returns what a read_committed consumer can read at this moment. It waits for nothing that is not written yet.
func (d *dev) values(topic string) (values []string) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), timeout)
	defer cancel()
	ends, err := kadm.NewClient(d.client()).ListCommittedOffsets(ctx, topic)
	require.NoError(d.t, err)
	var left int64
	ends.Each(func(o kadm.ListedOffset) { left += max(o.Offset, 0) })
	c := d.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	for left > 0 {
		fetches := c.PollFetches(ctx)
		require.NoError(d.t, fetches.Err())
		for _, r := range fetches.Records() {
			left--
			if !r.Attrs.IsControl() {
				values = append(values, string(r.Value))
			}
		}
	}
	return values
}

// record returns a record whose key, and so its partition in a target, is always the same.
func record(topic string, partition int, value string, headers ...string) *kgo.Record {
	r := &kgo.Record{Topic: topic, Partition: int32(partition), Key: []byte("k"), Value: []byte(value)}
	for i := 0; i < len(headers); i += 2 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: headers[i], Value: []byte(headers[i+1])})
	}
	return r
}

func delayed(partition int, value string, delay time.Duration, headers ...string) *kgo.Record {
	return delayedTo("orders", partition, value, delay, headers...)
}

func delayedTo(target string, partition int, value string, delay time.Duration, headers ...string) *kgo.Record {
	return record("orders-delay", partition, value, append(headers, "target-topic", target, "delay-ms", millis(delay))...)
}

func schedule(name, every string, headers ...string) *kgo.Record {
	return record("orders-schedule", 0, name, append(headers, "target-topic", "orders", "schedule-every", every)...)
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

func epoch(t time.Time) string { return strconv.FormatInt(t.UnixMilli(), 10) }
