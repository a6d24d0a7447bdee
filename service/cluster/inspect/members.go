package inspect

import (
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/preflight"
)

const rebalancePoll = 100 * time.Millisecond

// ErrRebalancing means that the consumer group was still rebalancing at the deadline, so what its members announce is unknown.
var ErrRebalancing = errors.New("the group is rebalancing: try again when it is stable")

// StableGroup waits until a group is not rebalancing, and describes it. During a rebalance, brokers omit the
// members' metadata.
func StableGroup(ctx context.Context, admin *kafkaadmin.Admin, id string) (preflight.Group, error) {
	for waited := false; ; waited = true {
		state, err := admin.DescribeGroup(ctx, id)
		if err != nil && (!waited || ctx.Err() == nil) {
			return preflight.Group{}, err
		}
		if group := groupOf(state, nil); err == nil && group.MembersKnown() {
			return group, nil
		}
		if !wait.Sleep(ctx, rebalancePoll) {
			return preflight.Group{}, fmt.Errorf("list the members of group %s: %w", id, ErrRebalancing)
		}
	}
}
