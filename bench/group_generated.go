package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/figures"
	groupstatus "delay-scheduler/service/cluster/status"
)

const (
	generatedPending = 1234 // pending records that each simulated partition reports
	generatedTargets = 100
	// generatedSession is the simulated members' session timeout. It outlasts the measurement, so they need no heartbeats.
	generatedSession = 10 * time.Minute
	// generatedAnnouncement is the user data of a simulated member's JoinGroup request. It lists the capabilities of a scheduler
	// that writes status reports.
	generatedAnnouncement = "delay-scheduler?can.ds2=1&can.ds3=1&can.status=1"
)

// generatedGroup simulates a large group of schedulers. Its members really join the consumer group, because status reports count
// only if the coordinator lists their sender. The partitions assigned to them need not exist, as Kafka does not check that.
type generatedGroup struct {
	source  string
	client  *kgo.Client
	members [generatedMembers]groupstatus.Report
}

func joinGenerated(ctx context.Context, f *fixture) *generatedGroup {
	client := func() *kgo.Client {
		c := must(kgo.NewClient(kgo.SeedBrokers(f.b.cluster.brokers...), kgo.UnknownTopicRetries(-1)))
		f.onClose(c.Close)
		return c
	}
	g := &generatedGroup{source: f.source, client: client()}
	var joins []func(context.Context)
	for member := range generatedMembers {
		own := client() // Each member needs its own client, because a JoinGroup request blocks its connection.
		joins = append(joins, func(ctx context.Context) { g.join(ctx, own, member) })
	}
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	together(ctx, joins...)
	return g
}

// join adds one simulated member to the consumer group. It rejoins until a generation includes all members.
func (g *generatedGroup) join(ctx context.Context, client *kgo.Client, member int) {
	announced := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(nil, 1), uint16(len(generatedAnnouncement)))
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{g.source}, UserData: append(announced, generatedAnnouncement...)}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.InstanceID, join.ProtocolType = g.source, new(strconv.Itoa(member)), "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = int32(generatedSession.Milliseconds()), int32(readyWait.Milliseconds())
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "sticky", Metadata: subscription.AppendTo(nil)}}
	for ; ; sleep(ctx, slowPoll) {
		joined := must(join.RequestWith(ctx, client))
		check(kerr.ErrorForCode(joined.ErrorCode))
		if join.MemberID = joined.MemberID; joined.LeaderID == joined.MemberID && len(joined.Members) < generatedMembers {
			continue
		}
		sync := kmsg.NewPtrSyncGroupRequest()
		sync.Group, sync.Generation, sync.MemberID, sync.InstanceID = g.source, joined.Generation, joined.MemberID, join.InstanceID
		sync.ProtocolType, sync.Protocol = joined.ProtocolType, joined.Protocol
		for _, m := range joined.Members {
			assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: g.source, Partitions: generatedShare(must(strconv.Atoi(*m.InstanceID)))}}}
			sync.GroupAssignment = append(sync.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: assignment.AppendTo(nil)})
		}
		if must(sync.RequestWith(ctx, client)).ErrorCode == 0 {
			g.members[member] = groupstatus.Report{Group: g.source, Process: *join.InstanceID, Member: joined.MemberID, Generation: joined.Generation, Ready: true}
			return
		}
	}
}

func generatedShare(member int) (numbers []int32) {
	for n := member; n < generatedPartitions; n += generatedMembers {
		numbers = append(numbers, int32(n))
	}
	return numbers
}

// report writes a status report for each simulated member, as often as a real scheduler does, until ctx ends.
func (g *generatedGroup) report(ctx context.Context) {
	for began := time.Now(); ctx.Err() == nil; wait.Sleep(ctx, groupstatus.Interval) {
		var records []*kgo.Record
		for member, r := range g.members {
			r.At, r.Total.Length, r.Forecast = time.Now(), time.Since(began), figures.NewForecast(time.Now())
			for _, number := range generatedShare(member) {
				r.Partitions = append(r.Partitions, groupstatus.Partition{
					Topic: g.source, Partition: number, Phase: "running", Progress: "exact", Pending: generatedPending,
					Bytes: 1 << 20, Committed: 1e9, LogEnd: 1e9 + generatedPending, Margin: time.Hour, MarginKnown: true,
				})
			}
			r.Forecast.Pending = len(r.Partitions) * generatedPending
			for _, steps := range r.Forecast.Ranges() {
				for i := range steps.Counts {
					steps.Counts[i] = r.Forecast.Pending / len(steps.Counts)
				}
			}
			for target := range generatedTargets {
				r.Forecast.Targets = append(r.Forecast.Targets, figures.Backlog{Target: fmt.Sprint("target-", target), Pending: r.Forecast.Pending / generatedTargets})
			}
			records = append(records, &kgo.Record{Topic: statusTopic(g.source), Value: must(groupstatus.Encode(&r, groupstatus.MaxReport))})
		}
		if err := g.client.ProduceSync(ctx, records...).FirstErr(); ctx.Err() == nil {
			check(err)
		}
	}
}
