package setup

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/scheduler"
)

// The circuit breaker's settings must not affect how a restarted scheduler reads a commit.
func TestConfigHashIgnoresCircuitBreaker(t *testing.T) {
	of := func(share float64) scheduler.Source {
		c := config.Default()
		c.Sources[1].Retry.Outage.Share = share
		all, err := NewSources(c)
		require.NoError(t, err)
		return all.Of("a-retry")
	}
	off, on := of(0), of(0.5)
	require.Nil(t, off.Guard)
	require.NotNil(t, on.Guard)
	require.Equal(t, off.Fingerprint, on.Fingerprint)
}

// Records for a target that has become a source are dead-lettered. The commit's fingerprint must reflect that, or a
// restarted scheduler would assume that it had already dead-lettered them.
func TestAddingSourceKeepsHashOfDueTimeSettings(t *testing.T) {
	of := func(also ...config.Source) uint64 {
		c := config.Default()
		c.Sources = append(c.Sources, also...)
		all, err := NewSources(c)
		require.NoError(t, err)
		return all.Of("a-retry").Fingerprint
	}
	before, now := of(), of(config.Source{Topics: []string{"orders"}})
	require.NotEqual(t, before>>32, now>>32)
	require.Equal(t, uint32(before), uint32(now))
}

func TestChangingASettingChangesOnlyThatSettingsHash(t *testing.T) {
	announce := func(change func(*config.Config)) map[string]string {
		c := config.Default()
		c.Targets.Allow = []string{"a", "b"}
		change(c)
		return AnnouncedRules(Announcement(c))
	}
	before := announce(func(*config.Config) {})
	require.Equal(t, "chf63w6dq3jo", before["targets.allow"], "running members compare this digest")
	for changed, change := range map[string]func(*config.Config){
		"nothing":                func(c *config.Config) { c.Targets.Allow, c.Memory.Budget = []string{"b", "a"}, 1 },
		"targets.allow":          func(c *config.Config) { c.Targets.Allow = []string{"a"} },
		"targets.deny":           func(c *config.Config) { c.Targets.Deny = []string{"a"} },
		"sources":                func(c *config.Config) { c.Sources[0].Topics = []string{"a-delay"} },
		"sources[].max_delay":    func(c *config.Config) { c.Sources[1].MaxDelay = time.Hour },
		"sources[].retry":        func(c *config.Config) { c.Sources[1].Retry.MaxAttempts = 77 },
		"sources[].max_lateness": func(c *config.Config) { c.Sources[0].MaxLateness = time.Hour },
		"sources[].carry":        func(c *config.Config) { c.Sources[0].Carry = "true" },
		"delivery":               func(c *config.Config) { c.Delivery = "exactly-once" },
		"targets.limits":         func(c *config.Config) { c.Targets.Limits = []config.TargetLimit{{Topics: []string{"a"}, Rate: 5}} },
		"targets.state_topic":    func(c *config.Config) { c.Targets.StateTopic = "__pauses" },
		"forward.timestamp":      func(c *config.Config) { c.Forward.Timestamp = "source" },
	} {
		for key, digest := range announce(change) {
			require.Equal(t, key == changed, digest != before[key], "%s after changing %s", key, changed)
		}
	}
}

func TestConfigHashCoversRateLimitPeriod(t *testing.T) {
	digest := func(per time.Duration) map[string]string {
		c := config.Default()
		c.Targets.Limits = []config.TargetLimit{{Topics: []string{"a"}, Rate: 5, Per: per}}
		return Announcement(c)
	}
	require.Equal(t, digest(0), digest(time.Second))
	require.NotEqual(t, digest(0), digest(time.Minute))
}

func TestRulesFingerprintIgnoresExpiryAndRateLimits(t *testing.T) {
	of := func(c *config.Config) scheduler.Source {
		all, err := NewSources(c)
		require.NoError(t, err)
		return all.Of("a-delay")
	}
	c := config.Default()
	c.Sources[0].MaxLateness = time.Minute
	c.Targets.Limits = []config.TargetLimit{{Topics: []string{"*"}, Rate: 5}}
	require.Equal(t, time.Minute, of(c).Rules.MaxLateness)
	require.Equal(t, of(config.Default()).Fingerprint, of(c).Fingerprint)
}

func TestConfigHashIgnoresCarryAndDeliveryMode(t *testing.T) {
	c := config.Default()
	before, err := NewSources(c)
	require.NoError(t, err)
	c.Delivery, c.Sources[0].Carry = "exactly-once", "true"
	after, err := NewSources(c)
	require.NoError(t, err)
	for topic, carry := range map[string]bool{"a-delay": true, "a-retry": false} {
		require.Equal(t, carry, after.Of(topic).Carry)
		require.Equal(t, before.Of(topic).Fingerprint, after.Of(topic).Fingerprint)
	}
}

func TestMemberWithoutCommitFormatV3SupportIsNotUpgraded(t *testing.T) {
	pairs := Announcement(config.Default())
	require.True(t, Upgraded(pairs))
	delete(pairs, "can.ds3")
	require.False(t, Upgraded(pairs))
}

// Otherwise every rolling upgrade from 1.1.0 would report a mismatch.
func TestAutoIsAnnouncedLikeTheValueThatItCanShareAGroupWith(t *testing.T) {
	other := config.Default()
	other.Sources[0].Integers = "big-endian"
	other.Sources[0].Carry = "false"
	require.Equal(t, Announcement(other), Announcement(config.Default()))
}

func TestAutoPartitionerDiffersFromMurmur2ExceptForTheLastRelease(t *testing.T) {
	rules := func(partitioner string) map[string]string {
		c := config.Default()
		c.Forward.Partitioner = partitioner
		return AnnouncedRules(Announcement(c))
	}
	const key = "forward.partitioner"
	require.Equal(t, hashValues([]string{"murmur2"}), rules("auto")[key], "1.2.0 announces this by default")
	require.Equal(t, rules("auto")[key], rules("murmur2")[key])
	require.NotEqual(t, rules("auto"), rules("murmur2"))
	require.NotEqual(t, rules("auto")[key], rules("crc32")[key])
	require.Equal(t, rules("auto"), rules(""))
}

func TestNamesAreAnnouncedUnderTheKeyOfTheLastRelease(t *testing.T) {
	c := config.Default()
	byKey := AnnouncedRules(Announcement(c))
	require.Contains(t, byKey, "names")
	require.NotContains(t, byKey, "sources[].names")
	c.Sources[1].Names = "partition"
	require.NotEqual(t, byKey, AnnouncedRules(Announcement(c)))
}
