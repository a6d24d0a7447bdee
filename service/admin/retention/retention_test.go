package retention

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

const day = 24 * time.Hour

// model is a fake Source that simulates a topic and its scheduler. A minute after a change of retention, the simulated
// scheduler starts to carry the records that are older than half the new retention.
type model struct {
	t                  *testing.T
	retention, segment time.Duration
	oldest, changed    time.Time
	broken             bool
	steps              []time.Duration
	onFacts            func(*Facts) error
	onSet              func(key string) error
}

func newModel(t *testing.T, retention, age time.Duration) *model {
	return &model{t: t, retention: retention, segment: 7 * day, oldest: time.Now().Add(-age)}
}

func (m *model) Facts(context.Context) (f Facts, err error) {
	if !m.broken && m.retention != Unlimited && time.Since(m.changed) > time.Minute && time.Since(m.oldest) >= m.retention/2 {
		m.oldest = time.Now().Add(-m.retention / 16 * 7)
	}
	f = Facts{Carry: true, Retention: m.retention, Segment: m.segment, Age: time.Since(m.oldest)}
	if m.onFacts != nil {
		err = m.onFacts(&f)
	}
	return f, err
}

func (m *model) Set(ctx context.Context, key string, value time.Duration) error {
	require.NoError(m.t, ctx.Err())
	if m.onSet != nil {
		if err := m.onSet(key); err != nil {
			return err
		}
	}
	if key == "segment.ms" {
		m.segment = value
		return nil
	}
	if age := time.Since(m.oldest); value != Unlimited {
		require.GreaterOrEqual(m.t, value-age, time.Hour, "the margin")
		require.LessOrEqual(m.t, age, value/4*3, "carrying would be reported as behind")
	}
	m.retention, m.changed, m.steps = value, time.Now(), append(m.steps, value)
	return nil
}

func (m *model) change(ctx context.Context, to time.Duration) error {
	return Change(ctx, m, to, time.Hour, func(string) {})
}

func TestLoweredRetentionStaysAnHourAboveOldestRecordsAge(t *testing.T) {
	for _, c := range []struct {
		from, age, to time.Duration
		steps         int
	}{
		{14 * day, 3 * day, day, 5},
		{14 * day, 8 * day, day, 7},
		{14 * day, time.Hour, day, 1},
		{Unlimited, 400 * day, 2 * time.Hour, 24},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newModel(t, c.from, c.age)
			require.NoError(t, m.change(t.Context(), c.to))
			require.Len(t, m.steps, c.steps)
			require.Equal(t, c.to, m.retention)
			require.Equal(t, c.to/4, m.segment)
			require.LessOrEqual(t, time.Since(m.oldest), c.to/2)
		})
	}
}

func TestOldRetentionIsRestoredIfLoweringItFails(t *testing.T) {
	for want, fault := range map[string]func(*model, context.CancelFunc){
		"is still 3d": func(m *model, _ context.CancelFunc) { m.broken = true },
		"no leader": func(m *model, _ context.CancelFunc) {
			m.onFacts = func(f *Facts) error { f.Age, f.Unsafe = 0, "no leader"; return nil }
		},
		"no broker": func(m *model, _ context.CancelFunc) {
			m.onFacts = func(*Facts) error { return errors.New("no broker") }
		},
		"stopped": func(_ *model, cancel context.CancelFunc) { cancel() },
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			m := newModel(t, 14*day, 3*day)
			m.onSet = func(string) error { fault(m, cancel); return nil }
			began := time.Now()
			require.ErrorContains(t, m.change(ctx, day), want)
			require.Equal(t, []time.Duration{108 * time.Hour, 14 * day}, m.steps)
			require.LessOrEqual(t, time.Since(began), 30*time.Minute)
			require.Equal(t, 7*day, m.segment)
		})
	}
}

func TestErrorSaysWhichRetentionToSetIfRollbackFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 14*day, 3*day)
		m.onSet = func(string) error { return errors.New("no answer") }
		require.ErrorContains(t, m.change(t.Context(), day), "set retention.ms=1209600000 at once")

		m.onSet = func(string) error { return connection.ErrForbidden }
		require.Equal(t, connection.ErrForbidden, m.change(t.Context(), day), "nothing was changed")
	})
}

func TestStepwiseLoweringStopsIfAnotherClientSetsRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 14*day, 3*day)
		m.onFacts = func(*Facts) error {
			if len(m.steps) > 0 {
				m.retention = 30 * day
			}
			return nil
		}
		require.ErrorIs(t, m.change(t.Context(), day), errOtherWriter)
		require.Len(t, m.steps, 1)
	})
}

func TestRetentionIsLoweredEvenIfBrokerRefusesSegmentMs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 14*day, 0)
		m.onSet = func(key string) error { return map[string]error{"segment.ms": kafkaadmin.ErrConfigRefused}[key] }
		var last string
		require.NoError(t, Change(t.Context(), m, day, time.Hour, func(s string) { last = s }))
		require.Equal(t, day, m.retention)
		require.Contains(t, last, "left out segment.ms=21600000")
	})
}

func TestRetentionThatMayDeletePendingRecordsIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		facts Facts
		to    time.Duration
		want  string
	}{
		"unknown":        {Facts{Carry: true, Retention: 14 * day, Unsafe: "denied"}, 13 * day, "denied"},
		"from unlimited": {Facts{Retention: Unlimited, Unsafe: "denied"}, Longest, "denied"},
		"raise":          {Facts{Retention: day, Unsafe: "denied"}, 2 * day, ""},
		"two margins":    {Facts{Carry: true, Retention: day}, time.Hour, "choose 2h or more"},
		"long delay":     {Facts{Retention: 97 * day, Delay: 30 * day}, 30 * day, "is 30d1h"},
		"overdue":        {Facts{Retention: 97 * day, Delay: day, Age: 20 * day}, 8 * day, "is 20d1h"},
		"covered":        {Facts{Retention: 97 * day, Delay: day, Age: day}, 25 * time.Hour, ""},
		"huge delay":     {Facts{Retention: Unlimited, Delay: 1<<63 - 1}, Longest, "could delete"},
	} {
		if err := c.facts.Refusal(c.to, time.Hour); c.want == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, c.want, name)
		}
	}
}
