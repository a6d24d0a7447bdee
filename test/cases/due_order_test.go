package cases

import (
	"bytes"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// timers describes orders that each get a close, and later in the log an earlier remind.
type timers struct {
	orders, size int
	settings     []string
}

var timerSizes = map[string]timers{
	"within memory": {orders: 6000, size: 100},
	"beyond memory": {orders: 6000, size: 2000, settings: []string{memory(8, 2)}},
}

// writeTimers writes the timers so that all are overdue. The reminders fell due after the given time ago, and the closes half as long ago.
func (l *verifier) writeTimers(c timers, ago time.Duration) {
	l.stream(2*c.orders, func(i int) *kgo.Record {
		name, wait := "close", ago/2
		if i >= c.orders {
			name, wait = "remind", 0
		}
		wait += l.upTo(ago / 8).Truncate(time.Millisecond)
		r := l.old("a", ago, wait)
		r.Key = []byte(strconv.Itoa(i % c.orders))
		r.Value = append([]byte(name+" "), make([]byte, c.size)...)
		return l.ask(r, "a", wait)
	})
}

// requireRemindersFirst stops the member after the last timer, and reads the target.
func (l *verifier) requireRemindersFirst(c timers, p *process) {
	l.t.Helper()
	l.awaitAll("a")
	l.finish(0, p)
	require.Empty(l.t, l.duplicates())
	reminded := map[string]bool{}
	closedFirst, overtaken := 0, 0
	latest := int64(0)
	for _, r := range l.arrivedOf("a", waitTimeout, 2*c.orders) {
		fields := bytes.SplitN(r.Value, []byte(" "), 3)
		if string(fields[1]) == "remind" {
			reminded[string(r.Key)] = true
		} else if !reminded[string(r.Key)] {
			closedFirst++
		}
		number, err := strconv.Atoi(string(fields[0]))
		require.NoError(l.t, err)
		due := l.entries[number].due
		if due < latest {
			overtaken++
		}
		latest = max(latest, due)
	}
	require.Zero(l.t, closedFirst, "orders of %d that were closed before their reminder", c.orders)
	require.Zero(l.t, overtaken, "records that followed one that was due later")
}

func TestOverdueTimersLeaveInDueOrderAfterOutage(t *testing.T) {
	t.Parallel()
	for name, c := range timerSizes {
		t.Run(name, func(t *testing.T) {
			inBothModes(t, func(_ *testing.T, l *verifier) {
				l.createWith("delay", 1, nil)
				p := l.member(c.settings...)
				l.settle(1, 0, p)
				p.stop()
				l.writeTimers(c, time.Hour)
				l.requireRemindersFirst(c, l.member(c.settings...))
			})
		})
	}
}

func TestOverdueTimersLeaveInDueOrderAfterPause(t *testing.T) {
	t.Parallel()
	for name, c := range timerSizes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := afterOutage(t, 1)
			l.cli("targets", "pause", l.topic("a"))
			p := l.member(c.settings...)
			l.writeTimers(c, time.Hour)
			l.settle(1, 2*c.orders, p)
			l.cli("targets", "resume", l.topic("a"))
			l.requireRemindersFirst(c, p)
		})
	}
}

func TestOverdueTimersLeaveInDueOrderAfterFreeze(t *testing.T) {
	t.Parallel()
	c := timerSizes["beyond memory"]
	l := afterOutage(t, 1)
	p := l.member(c.settings...)
	l.settle(1, 0, p)
	p.Signal(syscall.SIGSTOP)
	thaw := time.After(4 * time.Second) // The freeze is the input: it must outlast the loop's sleeps.
	l.writeTimers(c, time.Hour)
	<-thaw
	p.Signal(syscall.SIGCONT)
	l.requireRemindersFirst(c, p)
}
