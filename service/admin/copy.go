package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/progresslog"
	"delay-scheduler/service/cluster/setup"
)

// ErrCopyOptions means that the options of a copy contradict the configuration.
var ErrCopyOptions = errors.New("invalid copy")

// CopyOptions name the group that the configured one is to continue.
type CopyOptions struct {
	From       string
	StateTopic string // the old group's targets.state_topic, if it had one
}

// CopyPlan is what a copy of a group changes, or has changed. The old group's data is only read.
type CopyPlan struct {
	From       string            `json:"from_group"`
	To         string            `json:"group"`
	Partitions []CopiedPartition `json:"partitions"`
	Schedules  []CopiedPartition `json:"schedules"`
	StateTopic string            `json:"from_state_topic,omitempty"` // the topic from which Targets were read
	Targets    []CopiedTarget    `json:"targets"`
	Create     []string          `json:"create_topics,omitempty"`
	Warnings   []string          `json:"warnings,omitempty"`

	options CopyOptions
}

// Changes reports whether the copy writes anything.
func (p *CopyPlan) Changes() bool {
	partitions := slices.ContainsFunc(slices.Concat(p.Partitions, p.Schedules), func(c CopiedPartition) bool {
		return c.Action == ActionCopy || c.Decision != ""
	})
	targets := slices.ContainsFunc(p.Targets, func(t CopiedTarget) bool { return t.Action != ActionKeep })
	return partitions || targets || len(p.Create) > 0
}

// Conflicts counts the partitions that cannot be copied.
func (p *CopyPlan) Conflicts() (n int) {
	for _, c := range slices.Concat(p.Partitions, p.Schedules) {
		if c.Action == ActionConflict {
			n++
		}
	}
	return n
}

func (p *CopyPlan) warnf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.Warnings, text) {
		p.Warnings = append(p.Warnings, text)
	}
}

// copier holds the clients of one PlanCopy or Copy.
type copier struct {
	from, to *config.Config // from differs from to only in the group id and in the group's own topics
	sources  *setup.Sources
	admin    *kafkaadmin.Admin
	fromLog  *progresslog.Log
	toLog    *progresslog.Log
	plan     *CopyPlan
}

// withCopier runs work once it has found all four groups without members.
func withCopier(ctx context.Context, c *config.Config, plan *CopyPlan, work func(*copier) error) (err error) {
	from := *c
	from.Group.ID = plan.From
	from.Progress.Topic = "" // A commit's link names any other topic than the default.
	from.Targets.StateTopic = plan.options.StateTopic
	k := &copier{from: &from, to: c, plan: plan}
	if k.sources, err = setup.NewSources(c); err != nil {
		return err
	}
	if k.admin, err = setup.Admin(c); err != nil {
		return err
	}
	defer k.admin.Close()
	cluster := setup.Cluster(c, zap.NewNop())
	if k.fromLog, err = setup.ProgressLog(k.from, cluster, nil); err != nil {
		return err
	}
	defer k.fromLog.Close()
	if k.toLog, err = setup.ProgressLog(k.to, cluster, nil); err != nil {
		return err
	}
	defer k.toLog.Close()
	if err := k.requireStopped(ctx); err != nil {
		return err
	}
	return work(k)
}

// PlanCopy returns what Copy would do to continue a stopped group under the configured id. It writes nothing.
func PlanCopy(ctx context.Context, c *config.Config, o CopyOptions) (*CopyPlan, error) {
	if o.From == c.Group.ID {
		return nil, fmt.Errorf("%w: %s is the configured group.id: configure the new id, and name the old one with --from-group", ErrCopyOptions, o.From)
	}
	plan := &CopyPlan{From: o.From, To: c.Group.ID, Partitions: []CopiedPartition{}, Schedules: []CopiedPartition{}, options: o}
	err := withCopier(ctx, c, plan, func(k *copier) error {
		if err := k.planCommits(ctx); err != nil {
			return err
		}
		if err := k.planProgressTopic(ctx); err != nil {
			return err
		}
		if _, _, err := k.planDecisions(ctx); err != nil {
			return err
		}
		_, err := k.planTargets(ctx)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("copy group %s to %s: %w", plan.From, plan.To, err)
	}
	return plan, nil
}

// Copy carries out a plan, and can be repeated after a failure. It commits last, because a commit is what lets the new group
// send: no commit is ever there without its progress records, its pauses and its decision.
//
// Copy fails if a commit has changed since the plan was made. It reads the pauses and decisions again, and updates the plan.
func Copy(ctx context.Context, c *config.Config, plan *CopyPlan) error {
	err := withCopier(ctx, c, plan, func(k *copier) error {
		steps := []func(context.Context) error{
			k.requireSameCommits, k.createProgressTopic, k.writeProgress, k.writeTargets, k.writeDecisions,
			k.requireStopped, k.requireSameCommits, k.writeCommits,
		}
		for _, step := range steps {
			if err := step(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("copy group %s to %s: %w; repeat the command before you start %[2]s", plan.From, plan.To, err)
	}
	return nil
}

func (k *copier) requireStopped(ctx context.Context) error {
	for _, id := range []string{k.from.Group.ID, k.to.Group.ID, k.from.ScheduleGroup(), k.to.ScheduleGroup()} {
		group, err := k.admin.DescribeGroup(ctx, id)
		switch {
		case errors.Is(err, connection.ErrForbidden):
			return fmt.Errorf("%w, even if it does not exist", err)
		case err != nil:
			return err
		case group.Next:
			return fmt.Errorf("group %s belongs to another program, which uses the consumer protocol of KIP-848: check the group ids", id)
		case len(group.Members) > 0:
			return fmt.Errorf("group %s has members, such as %s on %s: stop them. One that has crashed or has a group.instance_id stays for group.session_timeout",
				id, group.Members[0].ID, group.Members[0].Host)
		case id == k.from.ScheduleGroup() && !k.to.UsesSchedules() && group.State == "Empty":
			k.plan.warnf("%s has run schedules, which are not copied because schedules.topics is not set", k.plan.From)
		}
	}
	return nil
}

func (k *copier) requireSameCommits(ctx context.Context) error {
	if err := k.requireSame(ctx, k.from.Group.ID, k.to.Group.ID, k.plan.Partitions); err != nil {
		return err
	}
	return k.requireSame(ctx, k.from.ScheduleGroup(), k.to.ScheduleGroup(), k.plan.Schedules)
}

func (k *copier) requireSame(ctx context.Context, fromGroup, toGroup string, planned []CopiedPartition) error {
	from, to, err := k.readBoth(ctx, fromGroup, toGroup, topicsIn(planned))
	if err != nil {
		return err
	}
	for _, p := range planned {
		if from[p.Topic][p.Partition] != p.from || to[p.Topic][p.Partition] != p.to {
			return fmt.Errorf("a commit for %s has changed since the preview", p.Name())
		}
	}
	return nil
}

func (k *copier) writeCommits(ctx context.Context) error {
	if err := k.commit(ctx, k.to.ScheduleGroup(), nextCommits(k.plan.Schedules)); err != nil {
		return err
	}
	return k.commit(ctx, k.to.Group.ID, nextCommits(k.plan.Partitions))
}

// partitionCommit is a commit that is to be written.
type partitionCommit struct {
	topic     string
	partition int32
	commit    connection.Committed
}

func nextCommits(partitions []CopiedPartition) (commits []partitionCommit) {
	for _, p := range partitions {
		if p.Action == ActionCopy {
			commits = append(commits, partitionCommit{p.Topic, p.Partition, p.next})
		}
	}
	return commits
}

func (k *copier) commit(ctx context.Context, group string, commits []partitionCommit) error {
	if len(commits) == 0 {
		return nil
	}
	request := groupCommits{}
	for _, c := range commits {
		if request[c.topic] == nil {
			request[c.topic] = map[int32]connection.Committed{}
		}
		request[c.topic][c.partition] = c.commit
	}
	return k.admin.Commit(ctx, group, request)
}

// groupCommits has a group's commits by topic and partition.
type groupCommits = map[string]map[int32]connection.Committed

// readBoth reads two groups' commits. It fails while a transaction that could change them is open.
func (k *copier) readBoth(ctx context.Context, fromGroup, toGroup string, topics []string) (from, to groupCommits, err error) {
	if len(topics) == 0 {
		return nil, nil, nil
	}
	if from, err = k.admin.Committed(ctx, fromGroup, topics...); err != nil {
		return nil, nil, err
	}
	to, err = k.admin.Committed(ctx, toGroup, topics...)
	return from, to, err
}

func topicsIn(partitions []CopiedPartition) (names []string) {
	for _, p := range partitions {
		names = append(names, p.Topic)
	}
	return slices.Compact(names)
}
