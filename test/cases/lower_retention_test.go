package cases

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// The records are backdated by days, so each step has hours of margin however slow the machine is.
func TestLoweredRetentionLosesNothing(t *testing.T) {
	t.Parallel()
	const day, each = 24 * time.Hour, 100
	w := newTestEnv(t, testkafka.Need(t))
	admin, source := testkafka.Admin(t, w.broker), w.topic("delay")
	sources := fmt.Sprintf("sources:\n  - topics: [%s]\n    carry: true", source)
	file := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.WriteFile(file, []byte(w.config("127.0.0.1:0", []string{sources})), 0o600))
	run := func(args ...string) string {
		out, err := exec.CommandContext(t.Context(), binary(t), append(args, "-c", file)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	awaitSetting := func(key, want string) { testkafka.AwaitTopicConfig(t, w.broker, source, key, want) }
	timestamps := func(kind string) { testkafka.SetTopicConfig(t, w.broker, source, "message.timestamp.type", kind) }

	w.broker.CreateTopic(w.name, 2, nil)
	run("topics", "create", "--topic", w.name, "--yes")
	awaitSetting("retention.ms", "1209600000")
	awaitSetting("segment.ms", "302400000")
	timestamps("CreateTime")
	var originals []*kgo.Record
	for i, age := range []time.Duration{4 * day, 4 * day, 2 * day, 26 * time.Hour} {
		for range each {
			r := w.record("delay", "", text("target-topic", w.name), text("delay-ms", "864000000"), text("delay-name", strconv.Itoa(len(originals))))
			r.Partition, r.Timestamp, r.Value = int32(i%2), time.Now().Add(-age), []byte(strconv.Itoa(len(originals)))
			r.Key = r.Value // A name needs a key.
			originals = append(originals, r)
		}
		testkafka.ProduceTo(t, w.broker, originals[i*each:]...)
	}
	timestamps("LogAppendTime")
	p := w.start(sources)
	p.awaitPending(len(originals), waitTimeout)

	require.Regexp(t, `lowest safe now +\d+ \(6d\d+m\)`, run("topics", "retention", "--topic", source))
	out := run(documentedStep(t, source)...)
	t.Log(out)
	require.Len(t, regexp.MustCompile(`set retention.ms=`).FindAllString(out, -1), 4)
	awaitSetting("retention.ms", "86400000")
	awaitSetting("segment.ms", "21600000")
	require.Contains(t, run("topics", "create", "--topic", w.name), "match the plan")

	require.Eventually(t, func() bool {
		starts, _ := admin.ListStartOffsets(t.Context(), source)
		return starts[source][0].Offset == 2*each && starts[source][1].Offset == 2*each
	}, waitTimeout, 100*time.Millisecond, "the broker has not deleted the originals")
	p.stop()
	p = w.start(sources)
	p.awaitPending(len(originals), waitTimeout)
	run("pending", "release", "--all", "--yes")
	var want, got []string
	for i, r := range testkafka.ReadAll(t, w.broker, w.name, len(originals), waitTimeout) {
		want, got = append(want, strconv.Itoa(i)), append(got, string(r.Value))
	}
	require.Len(t, got, len(originals))
	require.ElementsMatch(t, want, got)
	require.Zero(t, p.metric("delay_scheduler_lost_offsets_total"))
}

// documentedStep returns the arguments of the manual's command, for another source.
func documentedStep(t *testing.T, source string) []string {
	page, err := os.ReadFile("../../docs/guides/producers.md")
	require.NoError(t, err)
	m := regexp.MustCompile(`scheduler (topics retention) -c scheduler.yaml (.*--to .*)`).FindStringSubmatch(string(page))
	require.NotNil(t, m)
	return strings.Fields(m[1] + " --yes " + strings.ReplaceAll(m[2], "orders-delay", source))
}
