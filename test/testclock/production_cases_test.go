package testclock

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
)

// sourceCase is a source with records whose outcome its settings decide. In its texts, @ stands for its business topic.
type sourceCase struct {
	settings string // the keys that it covers
	source   string
	records  []string // TOPIC KEY HEADER=VALUE...; the n-th goes to partition n mod 3
	// want has the words that describe each delivery and dead letter, in the order of their keys. See outcome.
	want []string
	// wantOnTestClock replaces want where the test clock is documented to differ.
	wantOnTestClock []string
	// then runs after the records are written.
	then func(s *side, business string)
}

// longAgo is a time in 2020.
const longAgo = "1600000000000"

var sourceCases = []sourceCase{
	{
		settings: "topics",
		source:   "topics: [@.later], dead_letter_topic: @-dlq",
		records:  []string{"@.later a target-topic=@ delay-ms=500", "@-delay unread target-topic=@ delay-ms=0"},
		want:     []string{"a @ waited=500ms"},
	},
	{
		settings: "business_topic",
		source:   "topics: [@.again], business_topic: @, retry: {jitter: 0}",
		records:  []string{"@.again a retry-count=1", "@.again b retry-count=6"},
		want:     []string{"a @ waited=1s", "b @-dlq dlq-reason=MAX_RETRY_EXCEEDED"},
	},
	{
		settings: "ladder",
		source:   "topics: [@.first, @.second], business_topic: @, ladder: [100ms, 700ms]",
		records:  []string{"@.first a retry-count=1", "@.second b retry-count=2", "@.second c retry-count=3"},
		want:     []string{"a @ waited=100ms", "b @ waited=700ms", "c @-dlq dlq-reason=MAX_RETRY_EXCEEDED"},
	},
	{
		settings: "delay",
		source:   "topics: [@-delay], delay: 300ms",
		records:  []string{"@-delay a target-topic=@"},
		want:     []string{"a @ waited=300ms"},
	},
	{
		settings: "base max_delay",
		source:   "topics: [@-delay], base: origin-time, max_delay: 365d",
		records: []string{
			"@-delay a target-topic=@ delay-ms=31536000000 origin-time=" + longAgo,
			"@-delay b target-topic=@ delay-ms=31536000001 origin-time=" + longAgo,
		},
		want: []string{"a @ waited=8760h0m0s", "b @-dlq dlq-reason=DELAY_OUT_OF_RANGE"},
	},
	{
		settings: "integers",
		source:   "topics: [@-delay], integers: little-endian",
		records:  []string{"@-delay a target-topic=@ delay-ms=\x00\x01\x00\x00\x00\x00\x00\x00"},
		want:     []string{"a @ waited=256ms"},
	},
	{
		settings: "targets.allow targets.deny",
		source:   "topics: [@-delay], targets: {allow: [@*], deny: [@.denied]}",
		records:  []string{"@-delay a target-topic=@ delay-ms=0", "@-delay b target-topic=@.denied delay-ms=0", "@-delay c target-topic=not-@ delay-ms=0"},
		want:     []string{"a @", "b @-dlq dlq-reason=TARGET_REFUSED", "c @-dlq dlq-reason=TARGET_REFUSED"},
	},
	{
		settings: "carry",
		source:   "topics: [@-delay], carry: true",
		then:     (*side).carryAndRelease,
		want:     []string{"a @ delay-id=@-delay/0/0/TIME"},
	},
	{
		settings: "names",
		source:   "topics: [@-delay], names: partition", // Only the last order of each partition is closed.
		records:  orders(0, "@-delay %s target-topic=@ delay-ms=1000 delay-name=close"),
		want:     orders(100-partitions, "%s @"),
	},
	{
		source:  "topics: [@-delay]",
		records: orders(0, "@-delay %s target-topic=@ delay-ms=1000 delay-name=close"),
		want:    orders(0, "%s @"),
	},
	{ // The file has no schedules.topics. A run would arrive before the delayed record.
		source:  "topics: [@-delay]",
		records: []string{"@-schedule report target-topic=@ schedule-every=1s", "@-delay a target-topic=@ delay-ms=4000"},
		want:    []string{"a @"},
	},
	{
		settings: "max_lateness",
		source:   "topics: [@-delay], max_lateness: 1h",
		records:  []string{"@-delay a target-topic=@ delay-ms=0", "@-delay b target-topic=@ deliver-at=" + longAgo},
		want:     []string{"a @", "b @-dlq dlq-reason=EXPIRED"},
	},
	{ // It decides only the order after an outage, so a wrong value shows in the comparison of the configurations.
		settings: "overdue_order",
		source:   "topics: [@-retry], overdue_order: due, retry: {initial: 100ms, jitter: 0}",
		records:  []string{"@-retry a retry-count=1"},
		want:     []string{"a @ waited=100ms"},
	},
	{
		settings: "dead_letter_topic",
		source:   "topics: [@-delay], dead_letter_topic: @.dead",
		records:  []string{"@-delay a target-topic=@ delay-ms=soon"},
		want:     []string{"a @.dead dlq-reason=MALFORMED_HEADER"},
	},
	{
		settings: "dialect",
		source:   "topics: [@-retry], dialect: dotted, retry: {jitter: 0}",
		records:  []string{"@-retry a retry-count=1", "@-retry b retry-count=6 original-topic=@"},
		want:     []string{"a @ retry.count=1", "b @-dlq original.topic=@"},
	},
	{
		settings: "retry.accept_bare retry.steps",
		source:   "topics: [@-retry], retry: {accept_bare: true, steps: [200ms, 900ms], jitter: 0}",
		records:  []string{"@-retry a", "@-retry b retry-count=2", "@-retry c retry-count=3"},
		want:     []string{"a @ waited=200ms", "b @ waited=900ms", "c @-dlq dlq-reason=MAX_RETRY_EXCEEDED"},
	},
	{
		settings: "retry.initial retry.multiplier retry.max_interval retry.max_attempts",
		source:   "topics: [@-retry], retry: {initial: 100ms, multiplier: 3, max_interval: 500ms, max_attempts: 3, jitter: 0}",
		records:  []string{"@-retry a retry-count=1", "@-retry b retry-count=2", "@-retry c retry-count=3", "@-retry d retry-count=4"},
		want:     []string{"a @ waited=100ms", "b @ waited=300ms", "c @ waited=500ms", "d @-dlq dlq-reason=MAX_RETRY_EXCEEDED"},
	},
	{
		settings:        "retry.jitter",
		source:          "topics: [@-retry], retry: {jitter: 0.5}",
		records:         []string{"@-retry a target-topic=@ retry-count=1 original-topic=orders original-partition=0 original-offset=7"},
		want:            []string{"a @ waited=1.085s"},
		wantOnTestClock: []string{"a @ waited=1s"},
	},
	{
		settings: "retry.max_age",
		source:   "topics: [@-retry], retry: {max_age: 1d}",
		records:  []string{"@-retry a retry-count=2 first-failure-time=" + longAgo},
		want:     []string{"a @-dlq dlq-reason=MAX_RETRY_EXCEEDED"},
	},
	{ // window and catch_up decide only the pace, so a wrong value shows in the comparison of the configurations.
		settings: "retry.outage.share retry.outage.samples retry.outage.window retry.outage.catch_up",
		source:   "topics: [@-retry], retry: {initial: 10ms, jitter: 0, outage: {share: 0.5, samples: 1, window: 1h, catch_up: 0s}}",
		records:  []string{"@-retry a retry-count=1"},
		then: func(s *side, business string) {
			s.await(1, business)
			s.write(business, "@-retry b retry-attempt=1")
		},
		want: []string{"a @", "b @ retry-excused=1/2"},
	},
}

// orders formats the keys from order number first up to 99.
func orders(first int, format string) (lines []string) {
	for i := first; i < 100; i++ {
		lines = append(lines, fmt.Sprintf(format, fmt.Sprintf("order-%02d", i)))
	}
	return lines
}

func TestEverySourceSettingIsComparedWithProduction(t *testing.T) {
	t.Parallel()
	defaults := map[string]any{}
	flatten(defaults, "", reflect.ValueOf(config.Default().Sources[1]))
	var covered []string
	for _, c := range sourceCases {
		loaded, err := config.Load(configFile(t, "sources: [{"+named(c.source, "orders")+"}]"), nil)
		require.NoError(t, err)
		values := map[string]any{}
		flatten(values, "", reflect.ValueOf(loaded.Sources[0]))
		for key := range strings.FieldsSeq(c.settings) {
			require.Contains(t, values, key)
			require.NotEqual(t, defaults[key], values[key], "the case of %s has the default", key)
			covered = append(covered, key)
		}
	}
	for key := range defaults {
		require.True(t, slices.Contains(covered, key), "add a case for sources[].%s to sourceCases", key)
	}
}

// flatten adds a section's values by key. An absent section counts as one key.
func flatten(values map[string]any, prefix string, section reflect.Value) {
	for field, value := range section.Fields() {
		key := prefix + field.Tag.Get("mapstructure")
		if key == prefix { // It is a part of another key's value.
			continue
		}
		if inner := reflect.Indirect(value); inner.Kind() == reflect.Struct {
			flatten(values, key+".", inner)
		} else {
			values[key] = value.Interface()
		}
	}
}
