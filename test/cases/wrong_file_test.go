package cases

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

const wrongAllow = "targets: {allow: [typo]}"

// withWrongFile returns a command's output, whatever its exit code.
func (w *testEnv) withWrongFile(args ...string) string {
	file := filepath.Join(w.t.TempDir(), "wrong.yaml")
	require.NoError(w.t, os.WriteFile(file, []byte(w.config("127.0.0.1:0", []string{wrongAllow})), 0o600))
	out, _ := exec.CommandContext(w.t.Context(), binary(w.t), append(args, "-c", file)...).CombinedOutput()
	return string(out)
}

func TestF115TimersOutlastWrongFile(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		l.create("delay")
		p := l.member()
		var timers, cancels []*kgo.Record
		for i := range 40 {
			r := l.later("a", day.Milliseconds())
			r.Key = []byte(strconv.Itoa(i))
			r.Headers = append(r.Headers, text("delay-name", string(r.Key)))
			if i >= 20 {
				l.ask(r, "a", 0) // The test releases them.
			}
			timers = append(timers, r)
			cancels = append(cancels, &kgo.Record{Topic: r.Topic, Key: r.Key, Headers: []kgo.RecordHeader{text("delay-cancel", string(r.Key))}})
		}
		l.produce(timers...)
		l.settle(1, 40, p)
		l.awaitExact(1, p)
		p.stop()
		list := []string{"pending", "list", "-o", "csv"}
		rows := func(csv string) (found []string) {
			for line := range strings.Lines(csv) {
				if strings.HasPrefix(line, l.topic("delay")+"/0/") {
					found = append(found, line)
				}
			}
			return found
		}
		before := rows(l.cli(list...))
		forecast := l.withWrongFile("check", "-o", "json")

		p = l.member(wrongAllow)
		l.settle(1, 40, p)
		require.Contains(t, forecast, "refuses 40 pending records, to be dead-lettered when due")
		l.produce(cancels[:10]...)
		require.Eventually(t, func() bool {
			return strings.Contains(l.withWrongFile("status"), "The configuration refuses 30 pending records")
		}, waitTimeout, 500*time.Millisecond)
		during := l.withWrongFile(list...)
		require.Equal(t, 30, strings.Count(during, "TARGET_REFUSED"))
		require.Equal(t, before[10:], rows(strings.ReplaceAll(during, "TARGET_REFUSED", "")))

		p = l.restart(p)
		l.produce(cancels[10:20]...)
		l.settle(1, 20, p)
		require.Equal(t, before[20:], rows(l.cli(list...)), "names and due times")
		l.cli("pending", "release", "--target", l.topic("a"), "--yes")
		l.awaitAll("a")
		l.finish(0, p)
		require.Empty(t, l.duplicates())
	})
}

func TestF115TimerRefusedWhenDueIsReplayedAtOnce(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{atLeastOnce, exactlyOnce} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			delivery := "delivery: " + mode
			w := newTestEnv(t, testkafka.Need(t))
			w.create("delay", "a", "dlq")
			p := w.start(delivery)
			w.cli("targets", "pause", w.topic("a")) // It keeps the timer pending, however long the restart takes.
			timer := w.produce(w.later("a", 5000))[0]
			require.Eventually(t, func() bool {
				all := p.status().Partitions
				return len(all) == 1 && all[0].Pending == 1 && all[0].Progress == "exact"
			}, waitTimeout, 50*time.Millisecond)
			p.stop()

			p = w.start(delivery, wrongAllow)
			w.cli("targets", "resume", w.topic("a"))
			letter := w.arrived("dlq", 1, waitTimeout)[0]
			require.Equal(t, "TARGET_REFUSED", header(letter, "dlq-reason"))
			require.GreaterOrEqual(t, ms(letter), ms(timer)+5000)
			p.stop()

			w.start(delivery)
			require.NotContains(t, w.cli("dlq", "replay", w.topic("dlq"), "--scan", "--again", "--yes"), "wait again")
			replayed := w.arrived("delay", 2, waitTimeout)[1]
			delivered := w.exactly("a", 1, waitTimeout, time.Second)[0]
			require.LessOrEqual(t, number(t, header(delivered, "delay-due")), ms(replayed))
		})
	}
}
