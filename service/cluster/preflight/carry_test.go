package preflight

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// carrying returns Facts for a source with carry, a 90-day max_delay and one day of retention. One of its pending
// records is about to be carried.
func carrying() Facts {
	f := healthy()
	s := &f.Sources[0]
	s.Carry, s.MaxDelay = true, 90*day
	s.Configs[keyRetention], s.Configs[keySize] = millis(day), "1114124"
	s.Rights.Operations = append(s.Rights.Operations, opWrite)
	s.Pending[0].Timestamp, s.Pending[0].Due = now.Add(-13*time.Hour), now.Add(80*day)
	s.Risks = []Risk{{Partition: 1, Records: 1, DelayMillis: (90 * day).Milliseconds()}}
	f.DeadLetters[0].Configs[keySize] = "2000000"
	return f
}

func TestCarryAllowsDelayLongerThanRetention(t *testing.T) {
	findings := Judge(carrying())
	for _, f := range findings {
		require.Equal(t, Pass, f.Severity, "%+v", f)
	}
	found := only(t, findings, IDCarry, "orders-delay").Found
	require.Contains(t, found, "never be down for as long as 12h")
	require.Contains(t, found, "up to 180 times")
}

func TestCheckSuggestsCarryIfRetentionIsTooShort(t *testing.T) {
	f := carrying()
	f.Sources[0].Carry = false
	require.Contains(t, only(t, Judge(f), IDRetention, "orders-delay").Do, "sources[0].carry: true")
	require.Contains(t, only(t, Judge(f), IDPending, "orders-delay/1").Do, "sources[0].carry: true")
}

func TestCheckReportsACLsAndTopicSettingsThatBreakCarry(t *testing.T) {
	for name, c := range map[string]struct {
		id       string
		severity Severity
		found    string
		change   func(*Source)
	}{
		"no write":        {IDAccess, Fail, "cannot be carried", func(s *Source) { s.Rights.Operations = []string{opRead} }},
		"no settings":     {IDCarry, Fail, "nothing is carried", func(s *Source) { s.Configs, s.ConfigsErr = nil, "not authorized" }},
		"not reported":    {IDCarry, Fail, "nothing is carried", func(s *Source) { delete(s.Configs, keyRetention) }},
		"short retention": {IDCarry, Warn, "as long as 7.5s", func(s *Source) { s.Configs[keyRetention], s.Pending = "15000", nil }},
		"no retention":    {IDCarry, Warn, "kept for 0s", func(s *Source) { s.Configs[keyRetention], s.Pending = "0", nil }},
		"size retention":  {IDRetentionBytes, Fail, "carry does not prevent", func(s *Source) { s.Configs[keyRetentionBytes] = "1000000" }},
		"compaction":      {IDCleanup, Fail, "even pending ones", func(s *Source) { s.Configs[keyCleanup] = "compact,delete" }},
		"no room":         {IDCarrySize, Warn, "above 1048388 bytes", func(s *Source) { s.Configs[keySize] = "1048588" }},
		"behind":          {IDPending, Fail, "may be deleted in 5h", func(s *Source) { s.Pending[0].Timestamp = now.Add(-19 * time.Hour) }},
		"too late":        {IDPending, Fail, "at any moment", func(s *Source) { s.Pending[0].Timestamp = now.Add(-2 * day) }},
	} {
		t.Run(name, func(t *testing.T) {
			f := carrying()
			c.change(&f.Sources[0])
			findings := Judge(f)
			require.Equal(t, c.id, findings[0].ID)
			require.Equal(t, c.severity, findings[0].Severity)
			require.Contains(t, findings[0].Found, c.found)
			require.NotEmpty(t, findings[0].Do)
			require.Contains(t, []Severity{Pass, Unknown}, findings[1].Severity)
		})
	}
}

func TestRetentionOfNewTopicWithCarryDoesNotDependOnMaxDelay(t *testing.T) {
	r := request()
	r.MaxDelay, r.Carried = 90*day, []string{"orders-delay"}
	p, err := PlanTopics(r)
	require.NoError(t, err)
	require.Equal(t, millis(14*day), p.Topics[1].Configs[keyRetention])
	require.Equal(t, millis(97*day), p.Topics[2].Configs[keyRetention], "the retry topic has no carry")

	r.MaxDelay, r.Carried = 0, r.Sources()
	r.Existing = made(p)
	r.Existing["orders-delay"].Configs[keyRetention] = millis(day)
	r.Existing["orders-delay"].Configs[keySegment] = millis(6 * time.Hour)
	r.Existing["orders-retry"].Configs[keyRetention] = "15000"
	delete(r.Existing, "orders-dlq")
	p, err = PlanTopics(r)
	require.NoError(t, err)
	require.Empty(t, p.Topics[1].Drift)
	require.Equal(t, map[string]string{keyRetention: millis(14 * day)}, p.Topics[2].Fixes())
	require.Equal(t, millis(28*day), p.Topics[3].Configs[keyRetention])
}

func TestLongMaxDelayNeedsNoLongRetentionIfAutoCarryWorks(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Source)
		id, do string // of the warning, if any
	}{
		"as planned":       {change: func(*Source) {}},
		"a yearly renewal": {change: func(s *Source) { s.Pending[0].Due = now.Add(365 * day) }},
		"no Write ACL":     {func(s *Source) { s.Rights = healthy().Sources[0].Rights }, IDRetention, millis(1837 * day)},
		"little is local":  {func(s *Source) { s.Configs[keyLocal] = millis(day) }, IDTiering, millis(90 * day)},
		"carry: false":     {func(s *Source) { s.CarryAuto, s.Configs[keyRetention] = false, millis(2000*day) }, IDTiering, millis(1830 * day)},
		"a renewal that is not carried": {func(s *Source) {
			s.Configs[keyRetention], s.Pending[0].Due = millis(400*day), s.Pending[0].Timestamp.Add(365*day)
		}, IDTiering, millis(365 * day)},
	} {
		t.Run(name, func(t *testing.T) {
			f := healthy()
			s := &f.Sources[0]
			s.CarryAuto, s.MaxDelay = true, 1830*day
			s.Configs[keyRetention], s.Configs[keyTiered], s.Configs[keyLocal] = millis(97*day), "true", millis(97*day)
			s.Rights.Operations = append(s.Rights.Operations, opWrite)
			c.change(s)

			worst := Judge(f)[0]

			if c.id == "" {
				require.Contains(t, []Severity{Pass, Unknown}, worst.Severity, worst.Found)
				return
			}
			require.Equal(t, []any{c.id, Warn}, []any{worst.ID, worst.Severity})
			require.Contains(t, worst.Do, c.do)
		})
	}
}
