package admin

import (
	"cmp"
	"context"
	"fmt"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/ownership"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// The arguments are the retry topic, its reader and its business topic.
const retryTopicInUse = `consumer group %[2]q reads or has read %[1]s, so the scheduler could repeat retries of Spring's @RetryableTopic. Nothing was changed.
Give the scheduler another retry topic. Remove %[1]s from the file's sources, and add this source with the same retry settings:
  - {business_topic: %[3]s, topics: [%[3]s-scheduled-retry], retry: ...}
Name it in your consumers too:
  Spring   @ScheduledRetry(retryTopic = "{topic}-scheduled-retry")
  Python   retry_topic="{topic}-scheduled-retry"
  Go       Layout: cfg.Layout
If that group only archives or monitors the topic, run instead: scheduler offsets take --topic %[1]s`

// RequireOwnRetryTopics fails if a planned retry topic, which the scheduler has never read, may belong to another program.
func RequireOwnRetryTopics(ctx context.Context, c *config.Config, plan preflight.TopicPlan) error {
	admin, err := setup.Admin(c)
	if err != nil {
		return err
	}
	defer admin.Close()
	for _, t := range plan.Topics {
		if !t.Exists || !ownership.IsNamedRetry(c, t.Name) {
			continue
		}
		reader, err := ownership.ReaderOf(ctx, c, admin, t.Name)
		if err != nil {
			return fmt.Errorf("look for other readers of %s: %w", t.Name, err)
		}
		if reader != "" {
			source, _ := c.SourceFor(t.Name)
			business, _ := delay.Locate(t.Name)
			return fmt.Errorf(retryTopicInUse, t.Name, reader, cmp.Or(source.BusinessTopic, business))
		}
	}
	return nil
}
