package preflight

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// carryingAuto is like carrying, with carry: auto and the brokers' default size limit.
func carryingAuto() Facts {
	f := carrying()
	s := &f.Sources[0]
	s.Carry, s.CarryAuto = false, true
	s.Configs[keySize] = "1048588"
	return f
}

func TestProtectedSourceHasNoFindingAboutItsShortRetention(t *testing.T) {
	for _, f := range Judge(carryingAuto()) {
		require.Equal(t, Pass, f.Severity, "%+v", f)
		require.NotContains(t, []string{IDCarry, IDCarrySize, IDCarrySegment}, f.ID)
	}
}

func TestUnprotectedSourceWithAutoHasTheFindingsOfOneWithoutCarry(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Facts)
		advice string
	}{
		"no Write":       {func(f *Facts) { f.Sources[0].Rights.Operations = []string{opRead} }, "grant WRITE"},
		"unknown rights": {func(f *Facts) { f.Sources[0].Rights = Rights{} }, "grant WRITE"},
		"no settings":    {func(f *Facts) { f.Sources[0].Configs = nil }, "DESCRIBE_CONFIGS"},
	} {
		t.Run(name, func(t *testing.T) {
			f := carryingAuto()
			c.change(&f)
			auto := Judge(f)
			require.Contains(t, only(t, auto, IDRetention, "orders-delay").Do, c.advice)
			f.Sources[0].CarryAuto = false
			without := Judge(f)
			require.Len(t, auto, len(without))
			for i := range auto {
				auto[i].Do = without[i].Do
			}
			require.Equal(t, without, auto)
		})
	}
}

func TestAutoCarryIsBehindOnlyOnceARecordShouldHaveLeftOrBeenCopied(t *testing.T) {
	const retention = 16 * day
	for name, c := range map[string]struct{ delay, behindAfter time.Duration }{
		"due too late":  {15*day + time.Second, 12 * day},
		"long overdue":  {time.Minute, 12 * day},
		"due late":      {14 * day, 15 * day},
		"due just then": {15 * day, 15*day + 12*time.Hour},
		"due unknown":   {0, 15*day + 12*time.Hour},
	} {
		p := Pending{Timestamp: now}
		if c.delay > 0 {
			p.Due = now.Add(c.delay)
		}
		require.Empty(t, AutoCarryBehind(p, retention, now.Add(c.behindAfter)), name)
		require.NotEmpty(t, AutoCarryBehind(p, retention, now.Add(c.behindAfter+time.Second)), name)
	}
}
