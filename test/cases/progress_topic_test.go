package cases

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

// provideProgressTopic waits until the process is ready. If it asks for the progress topic, that is created first.
func (l *verifier) provideProgressTopic(p *process) (asked bool) {
	l.t.Helper()
	require.Eventually(l.t, func() bool {
		var health struct{ Why string }
		ready := p.get("/readyz", &health) == http.StatusOK
		asked = strings.Contains(health.Why, "scheduler topics create")
		return ready || asked
	}, waitTimeout, 50*time.Millisecond)
	if asked {
		require.Zero(l.t, l.total(), "records were sent without the progress topic")
		l.broker.CreateTopic(l.progressTopic(), 1, nil)
		p.ready()
	}
	return asked
}

func TestF61ChangingDelayResendsNothingIfProgressTopicWasMissing(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, l *verifier) {
		settings := func(delay string) []string {
			return []string{
				"delivery: " + l.delivery, fmt.Sprintf("group: {id: %s, session_timeout: 6s, create_topics: false}", l.name),
				fmt.Sprintf("sources: [{topics: [%s], delay: %s}]", l.topic("delay"), delay),
			}
		}
		l.createWith("delay", 1, nil)
		l.produce(l.delayed("far", 0, day))
		l.stream(1000, func(int) *kgo.Record { return l.ask(l.record("delay", "a"), "a", 0) })

		p := l.startUnready(settings("1ms")...)
		asked := l.provideProgressTopic(p)
		l.awaitAll("a")
		l.settle(1, 1, p)
		p.stop()

		p = l.start(settings("2ms")...)
		l.settle(1, 1, p)
		l.finish(1, p)
		require.Zero(t, len(l.duplicates()), "duplicates")
		require.True(t, asked)
	})
}

func TestOutageOfProgressTopicDoesNotBlockAStart(t *testing.T) {
	t.Parallel()
	testkafka.Need(t)
	c := testkafka.Start(t, testkafka.WithBrokers(3))
	groups := []*verifier{newVerifier(t, c, atLeastOnce), newVerifier(t, c, exactlyOnce)}
	for _, l := range groups {
		l.bootstrapFrom(0)
		l.createWith("delay", 1, nil)
		c.CreateTopicOn(l.progressTopic(), [][]int32{{2}}, nil)
		l.produce(l.delayed("far", 0, day))
	}
	runEach := func() {
		for _, l := range groups {
			l.stream(100, func(int) *kgo.Record { return l.delayed("a", 0, 0) })
			p := l.member()
			l.awaitAll("a")
			l.settle(1, 1, p)
			l.finish(1, p)
			require.Empty(t, l.duplicates())
		}
	}
	runEach()

	c.Leaderless(groups[0].progressTopic(), 0) // The same broker has the other group's topic.
	runEach()
}

// holdProgress makes the broker keep the next write to the progress topic until release is called.
func (l *verifier) holdProgress(b *testkafka.FakeCluster) (held <-chan struct{}, release func()) {
	arrived, released := make(chan struct{}), make(chan struct{})
	taken := false // Control functions run one at a time.
	b.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if !taken && slices.ContainsFunc(req.(*kmsg.ProduceRequest).Topics, func(t kmsg.ProduceRequestTopic) bool { return t.Topic == l.progressTopic() }) {
			taken = true
			close(arrived)
			b.SleepControl(func() { <-released })
		}
		return nil, nil, false
	})
	release = sync.OnceFunc(func() { close(released) })
	l.t.Cleanup(release)
	return arrived, release
}

// A frozen member writes to the progress topic after its successor. The embedded broker delays the write to ensure that order.
func TestZombieWriteToProgressTopicIsHarmless(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a frozen member's session to expire")
	}
	t.Parallel()
	for _, delivery := range []string{atLeastOnce, exactlyOnce} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			const n, timeout = 8000, "transaction: {timeout: 6s}"
			b := testkafka.Fake(t)
			l := newVerifier(t, b, delivery)
			l.createWith("delay", 1, nil)
			l.targets("b")
			zombie := l.member(timeout)
			l.pausedBacklog(n)
			zombie = l.restart(zombie, timeout) // Everything so far is committed.
			l.settle(1, l.asked("far", "b")-1, zombie)
			l.awaitExact(1, zombie)

			uncommitted := l.asked("far", "a", "b")
			held, release := l.holdProgress(b)
			l.halfBehind(n)
			select {
			case <-held:
			case <-time.After(waitTimeout):
				require.Fail(t, "no progress record was written")
			}
			zombie.Signal(syscall.SIGSTOP)
			successor := l.member(timeout)
			l.halfBehind(n)
			l.awaitAll("a")
			l.settle(1, l.asked("far", "b")-1, successor)
			successor.stop()

			written := l.progressRecords()
			release()
			require.Eventually(t, func() bool { return l.progressRecords() > written }, waitTimeout, 50*time.Millisecond)
			joins := strings.Count(zombie.Output(), "joined the group")
			zombie.Signal(syscall.SIGCONT)
			require.Eventually(t, func() bool { return strings.Count(zombie.Output(), "joined the group") > joins }, waitTimeout, 50*time.Millisecond)
			l.settle(1, l.asked("far", "b")-1, zombie)

			last := l.restart(zombie, timeout)
			l.cli("targets", "resume", l.topic("b"))
			l.awaitAll("b")
			l.settle(1, 1, last)
			l.awaitExact(1, last)
			l.finish(1, last)
			// A freeze is a crash: at-least-once may repeat what was sent since the last commit.
			require.Empty(t, slices.DeleteFunc(l.duplicates(), func(number int) bool {
				return delivery == atLeastOnce && number >= uncommitted && number < uncommitted+n
			}))
		})
	}
}
