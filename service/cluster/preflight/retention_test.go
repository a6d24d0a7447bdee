package preflight

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// carriedPlan returns the plan for an existing orders-delay topic with carry. The callback modifies that topic first.
func carriedPlan(t *testing.T, change func(*ExistingTopic)) PlannedTopic {
	t.Helper()
	r := request()
	r.Carried = []string{r.Delay}
	p, err := PlanTopics(r)
	require.NoError(t, err)
	r.Existing = made(p)
	existing := r.Existing[r.Delay]
	change(&existing)
	r.Existing[r.Delay] = existing
	p, err = PlanTopics(r)
	require.NoError(t, err)
	return p.Topics[1]
}

func TestPlanTopicsNeverLowersRetentionOfExistingTopic(t *testing.T) {
	for _, is := range []string{millis(97 * day), "-1"} {
		got := carriedPlan(t, func(e *ExistingTopic) { e.Configs[keyRetention] = is })
		require.Equal(t, is, got.Configs[keyRetention])
		require.Contains(t, got.RetentionReason, "scheduler topics retention")
		require.Empty(t, got.Drift)
	}
	got := carriedPlan(t, func(e *ExistingTopic) { e.Configs = nil })
	require.NotContains(t, got.Configs, keyRetention)
	require.NotContains(t, got.Configs, keyCleanup)
}

func TestPlanTopicsChangesNothingIfATopicConfigIsUnknown(t *testing.T) {
	for _, key := range []string{keyRetention, keyCleanup, keySegment} {
		got := carriedPlan(t, func(e *ExistingTopic) { delete(e.Configs, key) })
		require.Empty(t, got.Fixes(), key)
	}
}

// Under cleanup.policy=compact the retention limits have no effect, so old records may be pending.
func TestFixForCompactedTopicAlsoMakesRetentionUnlimited(t *testing.T) {
	got := carriedPlan(t, func(e *ExistingTopic) {
		e.Configs[keyCleanup], e.Configs[keyRetention], e.Configs[keyRetentionBytes] = "compact", millis(day), "1000000"
	})
	require.Equal(t, map[string]string{keyCleanup: "delete", keyRetention: "-1", keyRetentionBytes: "-1"}, got.Fixes())

	f := healthy()
	f.Sources[0].Configs[keyCleanup], f.DeadLetters[0].Configs[keyCleanup] = "compact", "compact"
	for _, name := range []string{"orders-delay", "orders-dlq"} {
		require.Contains(t, only(t, Judge(f), IDCleanup, name).Do, "retention.ms=-1 and retention.bytes=-1")
	}
}

// An operator may apply the suggested fixes in any order, so all must advise a retention that keeps every pending record.
func TestEveryAdvisedRetentionExceedsAgeOfPendingRecords(t *testing.T) {
	for name, c := range map[string]struct {
		facts  func() Facts
		policy string
		want   string
	}{
		"carry":     {carrying, "delete", millis(60 * day)},
		"no carry":  {healthy, "delete", millis(60 * day)},
		"compacted": {carrying, "compact", "-1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := c.facts()
			s := &f.Sources[0]
			s.Configs[keyRetention], s.Configs[keyCleanup] = millis(time.Hour), c.policy
			s.Pending = []Pending{{Partition: 0, Timestamp: now.Add(-30 * day)}, {Partition: 1, Timestamp: now.Add(-2 * time.Hour)}}
			var advised []string
			for _, finding := range Judge(f) {
				if m := regexp.MustCompile(`retention\.ms=(-?\d+)`).FindStringSubmatch(finding.Do); m != nil {
					advised = append(advised, m[1])
				}
			}
			require.GreaterOrEqual(t, len(advised), 3)
			for _, value := range advised {
				require.Equal(t, c.want, value)
			}
		})
	}
}

func TestPlanTopicsSetsSegmentMsOnlyForSourcesWithCarry(t *testing.T) {
	r := request()
	r.Carried = []string{r.Delay}
	p, err := PlanTopics(r)
	require.NoError(t, err)
	require.Equal(t, millis(84*time.Hour), p.Topics[1].Configs[keySegment])
	require.NotContains(t, p.Topics[2].Configs, keySegment)
}

func TestCheckEstimatesCarriedCopiesOnDisk(t *testing.T) {
	f := carrying()
	f.Sources[0].Configs[keySegment] = millis(7 * day)
	got := only(t, Judge(f), IDCarrySegment, "orders-delay")
	require.Equal(t, Warn, got.Severity)
	require.Contains(t, got.Found, "up to 19 versions")
	require.Contains(t, got.Do, "set segment.ms=21600000 on")

	f.Sources[0].Configs[keySegment] = millis(6 * time.Hour)
	got = only(t, Judge(f), IDCarrySegment, "orders-delay")
	require.Equal(t, Pass, got.Severity)
	require.Contains(t, got.Found, "up to 3 versions")
}

func TestSegmentMsIsNotLoweredUntilCarryHasCaughtUp(t *testing.T) {
	for name, c := range map[string]struct {
		oldest  *Oldest
		fixable bool
	}{
		"carried in time": {&Oldest{Age: 12 * time.Hour}, true},
		"behind":          {&Oldest{Age: 3 * day}, false},
		"unreadable":      {&Oldest{Err: "denied"}, false},
		"not read":        {nil, false},
	} {
		got := carriedPlan(t, func(e *ExistingTopic) { e.Configs[keyRetention], e.Oldest = millis(day), c.oldest })
		require.Len(t, got.Drift, 1, name)
		require.True(t, got.Drift[0].Optional, name)
		require.Equal(t, "21600000", got.Drift[0].Want, name)
		require.Equal(t, c.fixable, got.Drift[0].Fixable, name)
	}
	f := carrying()
	f.Sources[0].Configs[keySegment], f.Sources[0].Pending[0].Timestamp = millis(7*day), now.Add(-3*day)
	require.NotContains(t, only(t, Judge(f), IDCarrySegment, "orders-delay").Do, "set segment.ms")
}
