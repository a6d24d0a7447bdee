package admin

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/progresslog"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/targets"
)

// groups is a source and a schedule topic, with the configurations of two groups.
type groups struct {
	*testing.T
	broker           testkafka.Broker
	admin            *kafkaadmin.Admin
	a, b             *config.Config
	source, schedule string
	ids              map[string]offset.TopicID
	stateTopic       string // CopyOptions.StateTopic
}

func newGroups(t *testing.T, broker testkafka.Broker) *groups {
	a := testConfig(t, broker.Addrs()...)
	g := &groups{T: t, broker: broker, a: a, source: a.Group.ID + "-delay", schedule: a.Group.ID + "-schedule", ids: map[string]offset.TopicID{}}
	a.Sources[0].Topics, a.Schedules.Topics = []string{g.source}, []string{g.schedule}
	a.Sources = a.Sources[:1]
	g.b = new(*a)
	g.b.Group.ID += "-b"
	broker.CreateTopic(g.source, 2, nil)
	broker.CreateTopic(g.schedule, 1, nil)
	var err error
	g.admin, err = setup.Admin(a)
	require.NoError(t, err)
	t.Cleanup(g.admin.Close)
	topics, err := g.admin.Topics(t.Context())
	require.NoError(t, err)
	for _, info := range topics {
		g.ids[info.Name] = info.ID
	}
	return g
}

func withGroups(t *testing.T, test func(*groups)) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) { test(newGroups(t, b)) })
}

func (g *groups) log(c *config.Config) *progresslog.Log {
	log, err := setup.ProgressLog(c, setup.Cluster(c, zap.NewNop()), nil)
	require.NoError(g, err)
	g.Cleanup(log.Close)
	return log
}

func (g *groups) commit(group, topic string, partition int32, c connection.Committed) {
	require.NoError(g, g.admin.Commit(g.Context(), group, groupCommits{topic: {partition: c}}))
}

func (g *groups) committed(group, topic string) map[int32]connection.Committed {
	all, err := g.admin.Committed(g.Context(), group, topic)
	require.NoError(g, err)
	return all[topic]
}

// deliver commits for partition 0 that of 6000 records a random half of those in [from, to) is sent. That needs the progress topic.
func (g *groups) deliver(c *config.Config, from, to int64, hold *offset.Hold) {
	const limit = offset.MinProgressLimit
	if _, err := g.admin.Bounds(g.Context(), c.ProgressTopic()); err != nil {
		g.broker.CreateTopic(c.ProgressTopic(), 1, nil)
	}
	tracker, random := offset.New(offset.Options{TopicID: g.ids[g.source], Nonce: rand.Uint64(), Fingerprint: 1}), rand.New(rand.NewPCG(1, 2))
	tracker.SetHold(hold)
	for at := range int64(6000) {
		if sent := random.IntN(2) == 0; !sent || at < from || at >= to {
			tracker.Read(at, 2000, 7, false)
			continue
		}
		tracker.Read(at, 1000, 7, false)
		tracker.Due(at, 1000)
		tracker.Complete(at, 1000)
	}
	j := tracker.Journal()
	w := j.NextWrite(limit, 0, time.Hour)
	require.NoError(g, w.Run(g.Context(), g.log(c), g.source, 0))
	j.Finish(w)
	e, fits := j.Encode(limit, nil, 0)
	require.True(g, fits)
	g.commit(c.Group.ID, g.source, 0, connection.Committed{Offset: e.Offset, Metadata: e.Metadata, Epoch: offset.EpochOf(0)})
}

func (g *groups) loaded(c *config.Config) *offset.Set {
	set, err := loadCommit(g.Context(), g.committed(c.Group.ID, g.source)[0], g.ids[g.source], g.log(c))
	require.NoError(g, err)
	return set
}

func (g *groups) runSchedules(c *config.Config, until int64) connection.Committed {
	commit := connection.Committed{Offset: 3, Metadata: (&spec.WrittenRuns{TopicID: g.ids[g.schedule].String(), Began: 1, Time: until}).Encode()}
	g.commit(c.ScheduleGroup(), g.schedule, 0, commit)
	return commit
}

func (g *groups) changeTarget(c *config.Config, change func(*targets.Service) (targets.Change, error)) {
	service, err := targets.NewService(c, zap.NewNop())
	require.NoError(g, err)
	defer service.Close()
	_, err = change(service)
	require.NoError(g, err)
}

func (g *groups) pause(c *config.Config, target string) {
	g.changeTarget(c, func(s *targets.Service) (targets.Change, error) {
		return s.Pause(g.Context(), targets.Request{Target: target, By: "operator", Reason: "migration"})
	})
}

func (g *groups) resume(c *config.Config, target string) {
	g.changeTarget(c, func(s *targets.Service) (targets.Change, error) {
		return s.Resume(g.Context(), targets.Request{Target: target})
	})
}

func (g *groups) state(c *config.Config) state.Topic {
	return state.Topic{Name: c.StateTopic(), Cluster: setup.Cluster(c, zap.NewNop()), Admin: g.admin, Log: zap.NewNop()}
}

func (g *groups) pauses(c *config.Config) state.Pauses {
	d, err := g.state(c).Decisions(g.Context())
	require.NoError(g, err)
	return d.Pauses
}

func (g *groups) tryPlan(from, to *config.Config) (*CopyPlan, error) {
	return PlanCopy(g.Context(), to, CopyOptions{From: from.Group.ID, StateTopic: g.stateTopic})
}

func (g *groups) plan(from, to *config.Config) *CopyPlan {
	plan, err := g.tryPlan(from, to)
	require.NoError(g, err)
	return plan
}

// copy also requires that a second copy would change nothing.
func (g *groups) copy(from, to *config.Config) *CopyPlan {
	plan := g.plan(from, to)
	require.NoError(g, Copy(g.Context(), to, plan))
	again := g.plan(from, to)
	require.False(g, again.Changes(), "%+v", again)
	return plan
}

func TestCopyNeedsNothingOfTheOldGroupAfterwards(t *testing.T) {
	for name, configure := range map[string]func(*groups){
		"default topics": func(*groups) {},
		"the old group has its own names": func(g *groups) {
			g.a.Progress.Topic, g.a.Targets.StateTopic = g.source+".progress", g.source+".state"
			g.stateTopic = g.a.Targets.StateTopic
		},
		"the new group has its own names": func(g *groups) {
			g.b.Progress.Topic, g.b.Targets.StateTopic = g.source+".progress", g.source+".state"
		},
	} {
		t.Run(name, func(t *testing.T) {
			withGroups(t, func(g *groups) {
				configure(g)
				g.deliver(g.a, 1, 6000, nil)
				schedules := g.runSchedules(g.a, 5000)
				g.pause(g.a, "orders")
				old, pauses := g.loaded(g.a), g.pauses(g.a)

				require.True(g, g.plan(g.a, g.b).Changes())
				require.Empty(g, testkafka.Committed(g, g.broker, g.b.Group.ID, g.source), "a preview writes nothing")
				plan := g.copy(g.a, g.b)
				require.Equal(g, []CopyAction{ActionCopy, ActionNone}, []CopyAction{plan.Partitions[0].Action, plan.Partitions[1].Action})
				g.broker.DeleteTopic(g.a.ProgressTopic())
				require.Equal(g, offset.Same, g.loaded(g.b).Compare(old))
				require.Equal(g, offset.EpochOf(0), g.committed(g.b.Group.ID, g.source)[0].Epoch)
				require.Equal(g, schedules, g.committed(g.b.ScheduleGroup(), g.schedule)[0])
				require.Equal(g, pauses, g.pauses(g.b))
			})
		})
	}
}

func TestCopyKeepsNewerProgressAndReplacesOlderOnTheWayBack(t *testing.T) {
	withGroups(t, func(g *groups) {
		g.deliver(g.a, 1, 3000, nil)
		g.runSchedules(g.a, 5000)
		g.pause(g.a, "orders")
		g.copy(g.a, g.b)
		g.deliver(g.b, 1, 6000, nil)
		schedules := g.runSchedules(g.b, 9000)
		g.resume(g.b, "orders")
		g.pause(g.b, "refunds")

		forth := g.plan(g.a, g.b)
		require.False(g, forth.Changes())
		require.Equal(g, []CopyAction{ActionKeep, ActionKeep}, []CopyAction{forth.Partitions[0].Action, forth.Schedules[0].Action})
		g.copy(g.b, g.a)
		require.Equal(g, offset.Same, g.loaded(g.a).Compare(g.loaded(g.b)))
		require.Equal(g, schedules, g.committed(g.a.ScheduleGroup(), g.schedule)[0])
		require.Equal(g, g.pauses(g.b), g.pauses(g.a))
	})
}

func TestCopyTakesOnlyWhatTheConfiguredSourcesNeed(t *testing.T) {
	withGroups(t, func(g *groups) {
		other := g.a.Group.ID + "-other-delay"
		g.broker.CreateTopic(other, 1, nil)
		g.deliver(g.a, 1, 6000, nil)
		g.commit(g.a.Group.ID, other, 0, connection.Committed{Metadata: offset.Candidate})
		g.runSchedules(g.a, 5000)
		g.pause(g.a, "orders")
		g.pause(g.a, "refunds")
		g.b.Targets.Allow, g.b.Schedules.Topics = []string{"orders"}, nil

		plan := g.copy(g.a, g.b)
		require.Empty(g, testkafka.Committed(g, g.broker, g.b.Group.ID, other))
		require.Empty(g, testkafka.Committed(g, g.broker, g.b.ScheduleGroup(), g.schedule))
		require.Contains(g, plan.Warnings[0], "schedules.topics is not set")
		require.Len(g, g.pauses(g.b), 1)
		require.Contains(g, g.pauses(g.b), "orders")
	})
}

func TestCopyKeepsAHoldAndItsLatestDecision(t *testing.T) {
	withGroups(t, func(g *groups) {
		decide := func(c *config.Config, since int64, by string) {
			held, err := Held(g.Context(), c, nil)
			require.NoError(g, err)
			require.NoError(g, Accept(g.Context(), c, held, Choice{Since: since, Now: time.Now(), By: by}))
		}
		requireDecision := func(c *config.Config, choice, by string) {
			holds, err := ReadHolds(g.Context(), c, nil)
			require.NoError(g, err)
			require.True(g, holds.Waits(holds.Decisions[0]))
			require.Equal(g, []string{choice, by}, []string{holds.Decisions[0].Choice, holds.Decisions[0].By.By})
		}
		g.deliver(g.a, 10, 6000, &offset.Hold{Below: 10, Due: 2000})
		decide(g.a, offset.Everything, "first")
		require.True(g, g.copy(g.a, g.b).Partitions[0].Held)
		requireDecision(g.b, "drop all", "first")

		decide(g.b, 0, "second")
		g.copy(g.a, g.b)
		requireDecision(g.b, "send all", "second")
		g.copy(g.b, g.a)
		requireDecision(g.a, "send all", "second")
	})
}

func TestCopyCarriesOverWhatCountsAgainstASlowRateLimit(t *testing.T) {
	withGroups(t, func(g *groups) {
		g.deliver(g.a, 1, 6000, nil)
		g.pause(g.a, "refunds")
		g.b.Targets.Limits = []config.TargetLimit{{Topics: []string{"orders", "idle"}, Rate: 1, Per: time.Hour}}
		writer := state.Writer{Topic: g.state(g.a)}
		defer writer.Close()
		claims := map[string]state.Claim{"orders": {Over: 1, OverMillis: time.Hour.Milliseconds()}, "idle": {Need: 1}}
		_, err := writer.Write(g.Context(), state.Entry{Report: &state.Report{Member: "m", Limits: &state.Limits{Process: "p", Claims: claims}}})
		require.NoError(g, err)

		g.copy(g.a, g.b)
		reader, err := g.state(g.b).Open(g.Context())
		require.NoError(g, err)
		defer reader.Close()
		var last state.Entry
		require.NoError(g, reader.Load(g.Context(), func(e state.Entry) { last = e }))
		require.Len(g, last.Report.Limits.Claims, 1)
		require.Equal(g, 1, last.Report.Limits.Claims["orders"].Over)
		require.InDelta(g, time.Hour.Milliseconds(), last.Report.Limits.Claims["orders"].OverMillis, float64(10*time.Minute.Milliseconds()))
	})
}

func TestCopyLeavesAConflictAndCopiesTheRest(t *testing.T) {
	for why, prepare := range map[string]func(*groups){
		"each group may have sent": func(g *groups) { g.deliver(g.b, 3000, 6000, nil) },
		"the old group's commit was set by hand": func(g *groups) {
			g.commit(g.a.Group.ID, g.source, 0, connection.Committed{Offset: 1})
		},
		"the configured group's commit was set by hand": func(g *groups) {
			g.commit(g.b.Group.ID, g.source, 0, connection.Committed{Offset: 1})
		},
		"a later release": func(g *groups) { g.commit(g.a.Group.ID, g.source, 0, connection.Committed{Metadata: "ds9.AAAA"}) },
		"may have sent records": func(g *groups) { // The log was truncated, and the new group has read on.
			g.deliver(g.b, 1, 2000, nil)
			commit := g.committed(g.b.Group.ID, g.source)[0]
			commit.Epoch = offset.EpochOf(1)
			g.commit(g.b.Group.ID, g.source, 0, commit)
		},
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			g := newGroups(t, testkafka.Fake(t))
			g.deliver(g.a, 1, 3000, nil)
			g.commit(g.a.Group.ID, g.source, 1, connection.Committed{Metadata: offset.Candidate})
			prepare(g)
			before := g.committed(g.b.Group.ID, g.source)[0]

			plan := g.copy(g.a, g.b)
			require.Equal(g, 1, plan.Conflicts())
			require.Contains(g, plan.Partitions[0].Detail, why)
			require.Equal(g, map[int32]connection.Committed{0: before, 1: {Metadata: offset.Candidate}}, g.committed(g.b.Group.ID, g.source))
		})
	}
}

func TestCopyOfLostProgressIsLostInTheNewGroupToo(t *testing.T) {
	withGroups(t, func(g *groups) {
		g.deliver(g.a, 1, 6000, nil)
		g.broker.DeleteTopic(g.a.ProgressTopic())
		require.Contains(g, g.copy(g.a, g.b).Partitions[0].Detail, "are gone")
		_, err := loadCommit(g.Context(), g.committed(g.b.Group.ID, g.source)[0], g.ids[g.source], g.log(g.b))
		require.ErrorIs(g, err, offset.ErrProgressGone)
	})
}

func TestCopyRepairsACommitThatWasCopiedWithoutItsProgress(t *testing.T) {
	withGroups(t, func(g *groups) {
		g.deliver(g.a, 1, 6000, nil)
		g.commit(g.b.Group.ID, g.source, 0, g.committed(g.a.Group.ID, g.source)[0])
		g.copy(g.a, g.b)
		require.Equal(g, offset.Same, g.loaded(g.b).Compare(g.loaded(g.a)))
	})
}

func TestCopyRefusesWhileAnyOfTheFourGroupsHasMembers(t *testing.T) {
	withGroups(t, func(g *groups) {
		g.deliver(g.a, 1, 6000, nil)
		plan := g.plan(g.a, g.b)
		for _, group := range []string{g.a.Group.ID, g.a.ScheduleGroup(), g.b.Group.ID, g.b.ScheduleGroup()} {
			joined := make(chan struct{}, 1)
			member := testkafka.Client(g, g.broker, kgo.ConsumerGroup(group), kgo.ConsumeTopics(g.schedule), kgo.DisableAutoCommit(),
				kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { wait.Signal(joined) }))
			<-joined
			_, err := g.tryPlan(g.a, g.b)
			require.ErrorContains(g, err, "group "+group+" has members")
			require.ErrorContains(g, Copy(g.Context(), g.b, plan), "group "+group+" has members")
			member.Close()
		}
		require.Empty(g, testkafka.Committed(g, g.broker, g.b.Group.ID, g.source))
	})
}

func TestCopyFailsWithoutACommitAndNamesTheFix(t *testing.T) {
	for fix, prepare := range map[string]func(*groups){
		"check its id":             func(g *groups) { g.a.Group.ID = "mistyped" },
		"check --from-state-topic": func(g *groups) { g.stateTopic = "mistyped" },
		"configure the new id":     func(g *groups) { g.a.Group.ID = g.b.Group.ID },
		"scheduler topics create":  func(g *groups) { g.b.Group.CreateTopics = false },
		"raise commit.metadata_limit": func(g *groups) {
			g.b.Commit.MetadataLimit, g.b.Progress.Topic = 256, strings.Repeat("p", 249)
		},
		"set cleanup.policy=compact": func(g *groups) {
			g.pause(g.a, "orders")
			g.broker.CreateTopic(g.b.StateTopic(), 1, map[string]string{"cleanup.policy": "delete"})
		},
	} {
		t.Run(fix, func(t *testing.T) {
			t.Parallel()
			g := newGroups(t, testkafka.Fake(t))
			g.deliver(g.a, 1, 6000, nil)
			prepare(g)
			plan, err := g.tryPlan(g.a, g.b)
			if err == nil {
				err = Copy(t.Context(), g.b, plan)
			}
			require.ErrorContains(t, err, fix)
			require.Empty(t, testkafka.Committed(t, g.broker, g.b.Group.ID, g.source))
		})
	}
}

func TestCopyFailsIfTheOldGroupRanAfterThePreview(t *testing.T) {
	withGroups(t, func(g *groups) {
		g.deliver(g.a, 1, 3000, nil)
		plan := g.plan(g.a, g.b)
		g.deliver(g.a, 1, 6000, nil)
		require.ErrorContains(g, Copy(g.Context(), g.b, plan), "has changed since the preview")
		require.Empty(g, testkafka.Committed(g, g.broker, g.b.Group.ID, g.source))
	})
}

// The copy writes a progress record and a pause, and then commits to four groups. Each of those writes fails in turn.
func TestCopyCommitsLastAndCanBeRepeatedAfterAnyFailedWrite(t *testing.T) {
	for failing := range int32(6) {
		t.Run(fmt.Sprint(failing), func(t *testing.T) {
			t.Parallel()
			fake := testkafka.Fake(t)
			g := newGroups(t, fake)
			g.deliver(g.a, 10, 6000, &offset.Hold{Below: 10, Due: 2000})
			g.runSchedules(g.a, 5000)
			g.pause(g.a, "orders")
			held, err := Held(t.Context(), g.a, nil)
			require.NoError(t, err)
			require.NoError(t, Accept(t.Context(), g.a, held, Choice{Now: time.Now(), By: "operator"}))

			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var writes atomic.Int32
			var repaired atomic.Bool
			for _, key := range []kmsg.Key{kmsg.Produce, kmsg.OffsetCommit} {
				fake.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
					fake.KeepControl()
					if repaired.Load() || writes.Add(1) <= failing {
						return nil, nil, false
					}
					interrupt()
					return nil, errors.New("the connection breaks"), true
				})
			}
			require.ErrorContains(t, Copy(ctx, g.b, g.plan(g.a, g.b)), "repeat the command")
			require.Empty(t, testkafka.Committed(t, g.broker, g.b.Group.ID, g.source))

			repaired.Store(true)
			g.copy(g.a, g.b)
			require.Equal(t, offset.Same, g.loaded(g.b).Compare(g.loaded(g.a)))
			require.Equal(t, g.committed(g.a.ScheduleGroup(), g.schedule), g.committed(g.b.ScheduleGroup(), g.schedule))
			require.Equal(t, g.pauses(g.a), g.pauses(g.b))
			holds, err := ReadHolds(t.Context(), g.b, nil)
			require.NoError(t, err)
			require.Equal(t, "operator", holds.Decisions[0].By.By)
		})
	}
}

func TestCopyCreatesTopicsOnMSKServerless(t *testing.T) {
	t.Parallel()
	broker := testkafka.Fake(t)
	broker.Proxy(0).Play(testkafka.MSKServerless())
	g := newGroups(t, broker)
	g.deliver(g.a, 0, 6000, nil)
	plan, err := PlanCopy(t.Context(), g.b, CopyOptions{From: g.a.Group.ID})
	require.NoError(t, err)

	require.NoError(t, Copy(t.Context(), g.b, plan))

	require.Equal(t, offset.Same, g.loaded(g.b).Compare(g.loaded(g.a)))
	require.Contains(t, strings.Join(plan.Warnings, "\n"), "left out min.insync.replicas=1")
}

func TestRenamedGroupIsWarnedOfPausedTenantsUntilTheyAreCopied(t *testing.T) {
	g := newGroups(t, testkafka.Fake(t))
	g.a.Targets.TenantHeader = "tenant"
	g.deliver(g.a, 0, 6000, nil)
	g.pause(g.a, "orders/acme")
	g.pause(g.a, "orders/ended")
	warnings := func() (found string) {
		findings, err := Check(t.Context(), g.b)
		require.NoError(t, err)
		for _, f := range findings {
			if f.ID == preflight.IDPreviousPause || f.ID == preflight.IDPaused {
				found += f.Found
			}
		}
		require.NotContains(t, found, "acme")
		return found
	}
	require.Contains(t, warnings(), "2 paused tenants of orders")
	g.resume(g.b, "orders/ended")
	require.Contains(t, warnings(), "1 paused tenant of orders")
	g.copy(g.a, g.b)
	require.Equal(t, "the target has 1 paused tenant, whose records wait in their sources", warnings())
}
