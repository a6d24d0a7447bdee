package targets

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/redelivery"
)

// unreadTimeout is how long the plan of a replay waits to learn who reads its targets.
const unreadTimeout = 10 * time.Second

// Unread returns a replay's warnings about the redelivery topics among its targets that no consumer group reads. It says nothing
// of a group that the ACLs hide, which "scheduler check" reports.
func (s *Service) Unread(ctx context.Context, targets []string) (warnings []string) {
	if !slices.ContainsFunc(targets, func(name string) bool { return strings.HasSuffix(name, redelivery.Suffix) }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, unreadTimeout)
	defer cancel()
	topics, err := redelivery.List(ctx, s.topic.Admin, s.sources)
	if err != nil {
		return []string{"whether a group reads the redelivery topics is unknown: " + inspect.ErrText(err)}
	}
	topics = slices.DeleteFunc(topics, func(t redelivery.Topic) bool { return !slices.Contains(targets, t.Name) })
	for _, r := range redelivery.ExamineTargets(ctx, s.topic.Admin, topics) {
		switch {
		case r.Err != nil && !connection.IsForbidden(r.Err):
			warnings = append(warnings, fmt.Sprintf("whether a group reads %s is unknown: %s", r.Name, inspect.ErrText(r.Err)))
		case r.Unread:
			warnings = append(warnings, fmt.Sprintf("no group reads %s, so the records would lie there: "+
				"start the consumer of group %q, or if that was renamed, use scheduler dlq replay --to redelivery:NEWGROUP", r.Name, r.Group))
		}
	}
	return warnings
}
