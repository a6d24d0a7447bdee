package cases

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

const giveUpSoon = "forward: {give_up_after: 1s}"

// closeTimer is a timer that closes an order at once.
func (w *testEnv) closeTimer(order int, more ...kgo.RecordHeader) *kgo.Record {
	r := w.record("orders-delay", "orders", append(more, text("delay-name", "close"), text("delay-ms", "0"))...)
	r.Key = fmt.Append(nil, "order-", order)
	r.Value = r.Key
	return r
}

func TestTimersWaitForMissingBusinessTopicAndCancelsWin(t *testing.T) {
	t.Parallel()
	for _, delivery := range []string{"at-least-once", "exactly-once"} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			w := newTestEnv(t, testkafka.Need(t))
			w.create("orders-delay", "orders-retry", "orders-dlq")
			file := w.initFile("orders")
			command := func(args ...string) *exec.Cmd {
				cmd := exec.Command(binary(t), append(args, "-c", file)...)
				cmd.Env = append(os.Environ(), "SCHEDULER_FORWARD_GIVE_UP_AFTER=1s", "SCHEDULER_DELIVERY="+delivery)
				return cmd
			}
			awaitOutput := func(want string, args ...string) {
				var out []byte
				require.Eventually(t, func() bool {
					out, _ = command(args...).CombinedOutput() // The exit code of status is its verdict.
					return strings.Contains(strings.Join(strings.Fields(string(out)), " "), want)
				}, waitTimeout, 200*time.Millisecond, "%s", lazy(func() any { return string(out) }))
			}
			// The file allows redelivery topics by a pattern, so a retry for a mistyped group shows that give_up_after has passed.
			dead := 0
			runPastGivingUp := func() *process {
				listen := freeAddress(t)
				p := w.launch(command("run", "--http-listen", listen))
				p.listen = listen
				p.ready()
				p.awaitDegraded("lane", true)
				w.produce(w.record("orders-retry", "", text("target-group", "biling"+strconv.Itoa(dead)), text("delay-ms", "1000")))
				dead++
				for _, r := range w.arrived("orders-dlq", dead, waitTimeout) {
					require.Contains(t, header(r, "dlq-detail"), "biling")
				}
				return p
			}

			w.produce(w.closeTimer(0), w.closeTimer(1), w.closeTimer(2), w.closeTimer(3))
			p := runPastGivingUp()
			p.awaitPending(4, waitTimeout)
			p.stop()
			p = runPastGivingUp()
			awaitOutput("CRITICAL", "status")
			awaitOutput(w.topic("orders")+", which is failing", "history", "order-1")

			for _, paid := range []string{"order-1", "order-3"} {
				cancel := w.record("orders-delay", "", text("delay-cancel", "close"))
				cancel.Key = []byte(paid)
				w.produce(cancel)
			}
			p.awaitPending(2, waitTimeout)
			w.create("orders")
			p.awaitPending(0, waitTimeout)
			require.ElementsMatch(t, []string{"order-0", "order-2"}, w.committedValues("orders", 2))
			require.Len(t, w.committedValues("orders-dlq", dead), dead)
			require.Eventually(t, func() bool {
				for _, d := range p.status().Health.Degraded {
					if d.Subject == w.topic("orders") {
						return false
					}
				}
				return true
			}, waitTimeout, 20*time.Millisecond)
		})
	}
}

func TestMistypedTargetLeavesTheListWithItsLastRecord(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("orders-delay", "orders-dlq")
	timer := d.record("orders-delay", "ordres", text("delay-name", "close"), text("delay-ms", "0"))
	cancel := d.record("orders-delay", "", text("delay-cancel", "close"))
	timer.Key, cancel.Key = []byte("order-1"), []byte("order-1")
	d.produce(timer)
	d.start("")
	awaitList := func(holds func(list string) bool) {
		var out []byte
		require.Eventually(t, func() bool {
			var err error
			out, err = exec.Command(binary(t), "targets", "list", "-c", d.settings).Output()
			return err == nil && holds(string(out))
		}, waitTimeout, 200*time.Millisecond, "%s", lazy(func() any { return string(out) }))
	}
	awaitList(func(list string) bool { return strings.Contains(list, "ordres") && strings.Contains(list, "failing") })

	d.produce(cancel)

	awaitList(func(list string) bool { return !strings.Contains(list, "ordres") })
}

// awaitGivingUp waits until a record for a mistyped target is dead-lettered. It must be the only dead letter of its source.
func (w *testEnv) awaitGivingUp(source, dlq string) {
	w.t.Helper()
	w.produce(w.record(source, "typo", text("delay-ms", "1000")))
	require.Contains(w.t, header(w.arrived(dlq, 1, waitTimeout)[0], "dlq-detail"), w.topic("typo"))
}

func TestEverySourceWaitsForTargetThatOneHasChosen(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("timers", "orders-delay", "mails-delay", "mails-dlq")
	p := w.start(giveUpSoon, fmt.Sprintf(`sources: [{topics: [%s], targets: {allow: [%s]}}, {topics: ["%s"]}]`,
		w.topic("timers"), w.topic("audit"), w.topic("*-delay")))
	w.produce(w.record("mails-delay", "audit", text("delay-ms", "0")), w.record("mails-delay", "orders", text("delay-ms", "0")))
	p.awaitDegraded("lane", true)
	w.awaitGivingUp("mails-delay", "mails-dlq")
	w.create("audit", "orders")
	w.arrived("audit", 1, waitTimeout)
	w.arrived("orders", 1, waitTimeout)
}

func TestWaitForTargetThatIsGoneCanBeEnded(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(w *testEnv, p *process) *process{
		"cancel": func(w *testEnv, p *process) *process {
			w.cli("pending", "cancel", "--target", w.topic("orders"), "--yes")
			return p
		},
		"deny": func(w *testEnv, p *process) *process {
			p.stop()
			p = w.start("targets: {deny: [" + w.topic("orders") + "]}")
			require.Equal(w.t, "TARGET_REFUSED", header(w.arrived("orders-dlq", 2, waitTimeout)[1], "dlq-reason"))
			return p
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTestEnv(t, testkafka.Need(t))
			w.create("orders-delay", "orders-dlq")
			p := w.start(giveUpSoon)
			expires := strconv.FormatInt(time.Now().Add(4*time.Second).UnixMilli(), 10)
			w.produce(w.closeTimer(0), w.closeTimer(1, text("delay-expires-at", expires)))
			require.Equal(t, "EXPIRED", header(w.arrived("orders-dlq", 1, waitTimeout)[0], "dlq-reason"))
			p.awaitPending(1, waitTimeout)
			p.awaitDegraded("lane", true)

			p = end(w, p)
			p.awaitPending(0, waitTimeout)
			p.awaitDegraded("lane", false)
		})
	}
}

func TestTimersForMissingTargetOutliveTheRetention(t *testing.T) {
	t.Parallel()
	const n = 20
	w := newTestEnv(t, testkafka.Need(t))
	w.createShortLived("delay")
	settings := []string{giveUpSoon, "targets: {allow: [" + w.topic("a") + "]}"}
	p := w.start(settings...)
	var timers []*kgo.Record
	for range n {
		timers = append(timers, w.later("a", 0))
	}
	w.produce(timers...)
	w.outliveRetention("delay", n)
	p.stop()

	w.start(settings...)
	w.create("a")
	require.Len(t, copies(w.exactly("a", n, waitTimeout, time.Second)), n)
	require.Equal(t, map[int32]int64{0: 0}, w.ends("dlq"))
}
