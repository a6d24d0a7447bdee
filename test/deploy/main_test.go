package deploy

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testproc"
)

// root is the repository's root directory.
const root = "../.."

// program is the built scheduler.
var program string

// exposed holds the metric families that a running scheduler serves, by name.
var exposed map[string]*dto.MetricFamily

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "delay-scheduler-deploy-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if program, err = testproc.BuildScheduler(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if exposed, err = scrape(dir); err != nil {
		fmt.Fprintln(os.Stderr, "read the metrics of a running scheduler:", err)
		return 1
	}
	return m.Run()
}

// scrape returns the metrics of a scheduler that has partitions, a finished cluster check and pending
// records. It runs a second scheduler beside `scheduler dev`, which skips the cluster check.
func scrape(dir string) (families map[string]*dto.MetricFamily, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	// dev gets a source of its own, because a second group would leave its topics alone.
	dev := []string{"dev", "--data", filepath.Join(dir, "data"), "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "-c", filepath.Join(dir, "dev.yaml")}
	if err := os.WriteFile(dev[len(dev)-1], []byte("sources: [{topics: [other-delay]}]\n"), 0o600); err != nil {
		return nil, err
	}
	for _, topic := range []string{"orders", "orders-delay", "orders-retry", "orders-dlq", "orders-schedule", "orders-billing-redelivery"} {
		dev = append(dev, "--topic", topic)
	}
	broker, end, err := start(ctx, dir, nil, `^ *broker +(\S+)`, dev...)
	if err != nil {
		return nil, err
	}
	defer end()
	send := exec.CommandContext(ctx, program, "send", "--brokers", broker, "--topic", "orders-delay", "--target", "orders", "--delay", "1h", "later")
	if out, err := send.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("send a record: %w: %s", err, out)
	}
	if err := writeUncarriable(ctx, broker); err != nil {
		return nil, err
	}
	if err := writeUnreadRetry(ctx, broker); err != nil {
		return nil, err
	}
	// Pauses, rate limits, transactions, carry, schedules and the payload cache have metrics only while they are in use.
	const settings = `
targets: {limits: [{topics: [orders], rate: 100}]}
delivery: exactly-once
kafka: {metadata_refresh: 1s}
schedules: {topics: [orders-schedule]}
sources: [{topics: [orders-delay, uncarried-delay], carry: true}, {topics: [orders-retry], retry: {}}]
`
	limits := filepath.Join(dir, "limits.yaml")
	if err := os.WriteFile(limits, fmt.Appendf([]byte(settings), "memory: {cache_dir: %q}\n", dir), 0o600); err != nil {
		return nil, err
	}
	pause := exec.CommandContext(ctx, program, "targets", "pause", "orders", "--brokers", broker)
	pause.Env = append(os.Environ(), "SCHEDULER_GROUP_ID=scraped")
	if out, err := pause.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("pause a target: %w: %s", err, out)
	}
	env := []string{
		"SCHEDULER_KAFKA_BROKERS=" + broker, "SCHEDULER_GROUP_ID=scraped", "SCHEDULER_HTTP_LISTEN=127.0.0.1:0",
		"SCHEDULER_DEAD_LETTERS_ENABLED=true", "SCHEDULER_DEAD_LETTERS_DATA_DIR=" + filepath.Join(dir, "incidents"),
	}
	address, stop, err := start(ctx, dir, env, `"http":"([^"]+)"`, "run", "-c", limits)
	if err != nil {
		return nil, err
	}
	defer stop()
	url := "http://" + address + "/metrics"
	if _, err := await(ctx, url, whole); err != nil {
		return nil, err
	}
	// Only now, because a new group holds the records that are overdue at its start.
	if err := sendToMissingTarget(ctx, broker); err != nil {
		return nil, err
	}
	return await(ctx, url, append(whole, "delay_scheduler_source_awaiting_target"))
}

// start runs the scheduler until it prints a matching line, and returns the pattern's first submatch.
func start(ctx context.Context, dir string, env []string, line string, args ...string) (found string, stop func(), err error) {
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), env...)
	p, err := testproc.Start(cmd, filepath.Join(dir, args[0]+".log"))
	if err != nil {
		return "", nil, err
	}
	wanted := regexp.MustCompile("(?m)" + line + ".*\n")
	if err := p.Await(ctx, line, func() bool { return wanted.MatchString(p.Output()) }); err != nil {
		p.Kill()
		return "", nil, fmt.Errorf("%w\n%s", err, p.Output())
	}
	return wanted.FindStringSubmatch(p.Output())[1], p.Kill, nil
}

// whole lists the metrics that appear last. A scrape that has them is complete.
var whole = []string{"delay_scheduler_watermark_offset", "delay_scheduler_preflight_findings", "delay_scheduler_retention_margin_seconds", "delay_scheduler_stage_end_offset", "delay_scheduler_open_incident_groups", "delay_scheduler_unread_dead_letters", "delay_scheduler_target_paused", "delay_scheduler_uncarried_seconds_left", "delay_scheduler_redelivery_unread_records"}

func await(ctx context.Context, url string, names []string) (map[string]*dto.MetricFamily, error) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		families, err := read(ctx, url)
		missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return families[name] != nil })
		if err == nil && len(missing) == 0 {
			return families, nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("no %v in %s within five minutes: %w", missing, url, err)
		}
	}
}

func read(ctx context.Context, url string) (map[string]*dto.MetricFamily, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	return parser.TextToMetricFamilies(resp.Body)
}

// labelsOf returns the label names of a metric family.
func labelsOf(f *dto.MetricFamily) map[string]bool {
	names := map[string]bool{}
	for _, m := range f.GetMetric() {
		for _, l := range m.GetLabel() {
			names[l.GetName()] = true
		}
	}
	return names
}

// valuesOf returns the values of a label in a metric family.
func valuesOf(f *dto.MetricFamily, label string) map[string]bool {
	values := map[string]bool{}
	for _, m := range f.GetMetric() {
		for _, l := range m.GetLabel() {
			if l.GetName() == label {
				values[l.GetValue()] = true
			}
		}
	}
	return values
}

func file(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, path))
	require.NoError(t, err)
	return string(b)
}

// scheduler runs the program with an environment and returns what it printed.
func scheduler(t *testing.T, env []string, args ...string) string {
	t.Helper()
	out, problems := said(t, env, args...)
	require.Empty(t, problems, "warnings of scheduler %s", strings.Join(args, " "))
	return out
}

// said runs the scheduler and returns its standard output and standard error.
func said(t *testing.T, env []string, args ...string) (printed, warned string) {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH")}, env...)
	var out, problems bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &problems
	require.NoError(t, cmd.Run(), "scheduler %s: %s", strings.Join(args, " "), &problems)
	return out.String(), problems.String()
}
