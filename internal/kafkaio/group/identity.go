package group

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/instance"
	"delay-scheduler/internal/base/wait"
)

// membersTimeout bounds reading the group's members. It is short because the first join waits for the answer
// and can do without it.
const membersTimeout = 2 * time.Second

// instanceID returns the static membership id (configured, or derived for this host), or "" for a dynamic member.
func (g *Group) instanceID() string {
	if g.derived != nil {
		return g.derived.ID
	}
	return g.opts.InstanceID
}

// prepareFirstJoin derives an instance id if none is configured. It reports whether the group is known to have neither members
// nor commits. Later calls do nothing and return false.
func (g *Group) prepareFirstJoin(ctx context.Context) (newGroup bool) {
	derive := g.opts.DeriveInstanceID && g.opts.InstanceID == ""
	needed := derive || g.opts.BeforeJoin != nil || g.opts.MayCreate != nil
	if g.prepared || !needed {
		return false
	}
	g.prepared = true
	ctx, cancel := wait.WithTimeout(ctx, membersTimeout)
	defer cancel()
	group, err := g.view.describe(ctx)
	if err != nil {
		g.log.Debug("the group could not be described", zap.Error(err))
		group = &sarama.GroupDescription{}
	}
	if derive {
		g.deriveID(group.Members)
	}
	return group.State == "Dead" // Kafka's state for a group that does not exist
}

// deriveID chooses a group.instance.id for this process, given the group's members.
//
// Offset commits do not carry that id, because the member may have to give it up and rejoin as a dynamic member.
// The broker still rejects a previous process's commits, because each process gets a new member id.
func (g *Group) deriveID(members map[string]*sarama.GroupMemberDescription) {
	var ids []string
	for _, m := range members {
		if m.GroupInstanceId != nil {
			ids = append(ids, *m.GroupInstanceId)
		}
	}
	host, err := instance.ThisHost()
	if err == nil {
		g.derived, err = host.Acquire(g.opts.ID, ids)
	}
	if err != nil {
		g.log.Info("joining as a dynamic member, so a restart after a crash waits for group.session_timeout: set group.instance_id to avoid that", zap.Error(err))
		return
	}
	g.log.Info("derived an instance id", zap.String("instance", g.derived.ID))
}

// abandonID falls back to dynamic membership if err shows that the automatically chosen instance id is unusable,
// and reports whether it did. It sends no LeaveGroup: the id belongs to another process now, or was never accepted.
func (g *Group) abandonID(err error) bool {
	var why string
	switch {
	case g.derived == nil:
		return false
	case errors.Is(err, sarama.ErrFencedInstancedId):
		why = "another process joined with the derived instance id"
	case errors.Is(err, sarama.ErrUnsupportedVersion), errors.Is(err, sarama.ErrInvalidRequest), errors.Is(err, sarama.ErrPolicyViolation):
		why = "the broker refused a static member"
	default:
		return false
	}
	g.log.Warn(why+": rejoining as a dynamic member. If this recurs, set group.derive_instance_id to false", zap.String("instance", g.derived.ID), zap.Error(err))
	g.client.interrupt() // Otherwise closeGroup would first look for the coordinator.
	_ = g.closeGroup()   // This sends no LeaveGroup, because the member is static.
	g.releaseID()
	return true
}

func (g *Group) releaseID() {
	if g.derived != nil {
		g.derived.Release()
		g.derived = nil
	}
}
