package group

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio/connection"
)

const (
	// defaultLeaveTimeout bounds leaving the group, which may need a new connection and a login.
	// If it passes, the member's partitions stall until the session timeout.
	defaultLeaveTimeout = 4 * time.Second
	// lastHeartbeatTimeout is how long a stopping member waits for a heartbeat in flight before it closes the connection.
	lastHeartbeatTimeout = 500 * time.Millisecond
)

// interrupt begins the shutdown. During a join it also aborts the coordinator connection, because sarama's join ignores a
// cancelled context.
func (g *Group) interrupt() {
	g.handlerMu.Lock()
	defer g.handlerMu.Unlock()
	g.stopping = true
	if g.active {
		return
	}
	if g.current != nil {
		// The scheduler may have kept sending records while it waited for the rebalance, so let it finish those and commit again.
		g.release()
	}
	g.client.interrupt()
}

// leave leaves the group. A member with a configured instance id sends no LeaveGroup, so it keeps its
// partitions.
func (g *Group) leave() {
	if g.group == nil {
		return
	}
	if g.opts.InstanceID != "" {
		g.client.interrupt() // Abort the connection, or closeGroup would first wait for a coordinator lookup.
	} else {
		g.client.begin()
		late := time.AfterFunc(g.leaveTimeout, g.client.interrupt)
		defer late.Stop()
	}
	err := g.closeGroup()
	if g.derived != nil {
		err = g.leaveStatic()
	}
	switch {
	case g.opts.InstanceID != "":
		g.log.Info("stopped; the static member keeps its partitions until the session timeout", zap.String("instance", g.opts.InstanceID))
	case err != nil:
		g.log.Warn("LeaveGroup failed: the group will rebalance after the session timeout", zap.Error(err))
	default:
		g.log.Info("left the group")
	}
}

// leaveStatic sends the LeaveGroup that sarama omits for a static member. If the join was interrupted and
// there is no member id, the instance id alone identifies the member.
func (g *Group) leaveStatic() error {
	self := sarama.MemberIdentity{MemberId: g.member, GroupInstanceId: &g.derived.ID}
	err := leaveGroup(g.client.attemptContext(), g.client.coordinator, g.leaveTimeout, self)
	if isFenced(err) {
		return nil // The group has already removed this member.
	}
	return err
}

func leaveGroup(ctx context.Context, c *connection.Coordinator, timeout time.Duration, member sarama.MemberIdentity) error {
	req := &sarama.LeaveGroupRequest{
		Version: 3, GroupId: c.Key, Members: []sarama.MemberIdentity{member},
		MemberId: member.MemberId, // used instead of Members if the broker supports only LeaveGroup versions below 3
	}
	var resp *sarama.LeaveGroupResponse
	if _, err := c.Do(ctx, timeout, connection.Call((*sarama.Broker).LeaveGroup, req, &resp)); err != nil {
		return err
	}
	err := connection.CodeError(resp.Err)
	if err == nil && len(resp.Members) > 0 {
		err = connection.CodeError(resp.Members[0].Err)
	}
	return err
}

// sessionCause returns why a session ended, or nil for a stop or rebalance.
func sessionCause(ctx context.Context) error {
	cause := context.Cause(ctx)
	switch {
	case errors.Is(cause, context.Canceled), errors.Is(cause, sarama.ErrRebalanceInProgress):
		return nil
	}
	return cause
}

func isFenced(cause error) bool {
	return errors.Is(cause, sarama.ErrUnknownMemberId) || errors.Is(cause, sarama.ErrIllegalGeneration) ||
		errors.Is(cause, sarama.ErrFencedInstancedId)
}
