package preflight

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"
)

// inheriting returns a topic that has no settings of its own, on brokers with Kafka's defaults and the given ones.
func inheriting(defaults map[string]string) ExistingTopic {
	e := ExistingTopic{Partitions: 12, Replication: 3, InSync: 3, Inherited: map[string]bool{}, Configs: map[string]string{
		keyTimestamp: "CreateTime", keyCleanup: "delete", keyRetention: millis(7 * day), keyRetentionBytes: "-1", keySize: "1000000",
		keyMinInSync: "1", keyUnclean: "false", keySegment: millis(7 * day),
	}}
	maps.Copy(e.Configs, defaults)
	for key := range e.Configs {
		e.Inherited[key] = true
	}
	return e
}

func TestAutomaticChangesToASource(t *testing.T) {
	usual := map[string]string{keyRetention: millis(14 * day), keySize: "1065536", keyMinInSync: "2"}
	for name, c := range map[string]struct {
		change func(*TopicRequest, *ExistingTopic)
		want   map[string]string // in addition to the usual changes; "" is no change
	}{
		"Kafka's defaults":   {func(*TopicRequest, *ExistingTopic) {}, nil},
		"size limit":         {func(_ *TopicRequest, e *ExistingTopic) { e.Configs[keyRetentionBytes] = "1000" }, map[string]string{keyRetentionBytes: "-1"}},
		"unclean elections":  {func(_ *TopicRequest, e *ExistingTopic) { e.Configs[keyUnclean] = "true" }, map[string]string{keyUnclean: "false"}},
		"longer retention":   {func(_ *TopicRequest, e *ExistingTopic) { e.Configs[keyRetention] = millis(99 * day) }, map[string]string{keyRetention: ""}},
		"no retention limit": {func(_ *TopicRequest, e *ExistingTopic) { e.Configs[keyRetention] = "-1" }, map[string]string{keyRetention: ""}},
		"unknown retention":  {func(_ *TopicRequest, e *ExistingTopic) { delete(e.Configs, keyRetention) }, map[string]string{keyRetention: ""}},
		"compacted":          {func(_ *TopicRequest, e *ExistingTopic) { e.Configs[keyCleanup] = "compact" }, map[string]string{keyRetention: "-1"}},
		"one in sync":        {func(_ *TopicRequest, e *ExistingTopic) { e.InSync = 1 }, map[string]string{keyMinInSync: ""}},
		"own settings": {func(_ *TopicRequest, e *ExistingTopic) {
			e.Configs[keyRetentionBytes] = "1000"
			e.Inherited = nil
		}, map[string]string{keyRetention: "", keyMinInSync: ""}},
		"long segments with carry": {func(r *TopicRequest, e *ExistingTopic) {
			r.Carried = []string{r.Delay}
			e.Oldest = &Oldest{}
		}, map[string]string{keyRetention: ""}},
	} {
		t.Run(name, func(t *testing.T) {
			r, e := request(), inheriting(nil)
			c.change(&r, &e)
			r.Existing = map[string]ExistingTopic{r.Topic: inheriting(nil), r.Delay: e}
			p, err := PlanTopics(r)
			require.NoError(t, err)

			want := maps.Clone(usual)
			maps.Copy(want, c.want)
			maps.DeleteFunc(want, func(_, value string) bool { return value == "" })
			require.Equal(t, want, p.Topics[1].Changes(false))
			require.Empty(t, p.Topics[0].Drift, "the business topic")
		})
	}
}

func TestRedeliveryTopicHasNoSizeLimitThatItsBusinessTopicLacks(t *testing.T) {
	for business, want := range map[string]string{"-1": "-1", "5000": ""} {
		r := request()
		r.Redelivery = []Redelivery{{"billing", "orders-billing-redelivery"}}
		r.Existing = map[string]ExistingTopic{r.Topic: inheriting(map[string]string{keyRetentionBytes: business})}
		p, err := PlanTopics(r)
		require.NoError(t, err)
		require.Equal(t, want, p.Topics[4].Configs[keyRetentionBytes])
	}
}

func TestCheckWarnsOfDeadLetterTopicWithSizeLimit(t *testing.T) {
	f := healthy()
	f.DeadLetters[0].Configs[keyRetentionBytes] = "1024"
	require.Equal(t, Warn, only(t, Judge(f), IDRetentionBytes, "orders-dlq").Severity)
}
