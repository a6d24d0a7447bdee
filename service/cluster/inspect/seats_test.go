package inspect

import (
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/setup"
)

func TestRateLimitIsSharedOnlyWithMembersThatMayLimitTheSameTargets(t *testing.T) {
	many := strings.Repeat("x", 200)
	for i := range 30 {
		many += " " + strings.Repeat("y", 200+i)
	}
	for name, c := range map[string]struct {
		limits map[string]string // each member's patterns; a name that begins with "old" announces none
		want   string            // the seats that member a sees
	}{
		"others without limits":     {map[string]string{"a": "sms", "a2": "sms", "b": "", "old": ""}, "a a2"},
		"others with their own":     {map[string]string{"a": "sms-*", "b": "mail", "c": "mail-*"}, "a"},
		"a common target":           {map[string]string{"a": "sms-*", "b": "mail sms-eu", "c": "push"}, "a b"},
		"connected through another": {map[string]string{"a": "sms", "b": "mail sms", "c": "mail", "d": ""}, "a b c"},
		"an old member with limits": {map[string]string{"a": "sms", "b": "", "old": "sms"}, "a b old"},
		"too many to announce":      {map[string]string{"a": "sms", "b": many, "c": ""}, "a b"},
	} {
		var state kafkaadmin.GroupState
		limited := map[string][]string{}
		for id, patterns := range c.limits {
			conf := config.Default()
			if patterns != "" {
				conf.Targets.Limits = []config.TargetLimit{{Topics: strings.Fields(patterns), Rate: 1}}
			}
			pairs := setup.Announcement(conf)
			if strings.HasPrefix(id, "old") {
				maps.DeleteFunc(pairs, func(key, _ string) bool { return key == "limited" })
			}
			limited[id] = setup.LimitedPatterns(conf)
			state.Members = append(state.Members, kafkaadmin.GroupMember{ID: id, Subscription: &kafkaadmin.Subscription{Announced: pairs}})
		}
		want := strings.Fields(c.want)
		for i, id := range want {
			names, own := Seats(groupOf(state, nil), id, limited[id])
			require.Equal(t, want, names, "%s, as %s sees it", name, id)
			require.Equal(t, i, own, name)
		}
		names, own := Seats(groupOf(state, nil), "replay", limited["a"])
		require.Equal(t, want, names, name)
		require.Equal(t, -1, own, name)
	}
}

func FuzzPatternsWithACommonTopicOverlap(f *testing.F) {
	f.Add("a*", "*b", "ab")
	f.Add("a?c*", "ab*d", "abcd")
	f.Add("abc", "a*", "abc")
	f.Fuzz(func(t *testing.T, a, b, topic string) {
		require.Equal(t, mayOverlap(a, b), mayOverlap(b, a))
		if delay.MatchGlob(a, topic) && delay.MatchGlob(b, topic) {
			require.True(t, mayOverlap(a, b))
		}
	})
}
