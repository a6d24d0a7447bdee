//go:build compat

package compat

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// createStateTopic creates the group's state topic, and returns its name.
func (d *deployment) createStateTopic() string {
	d.t.Helper()
	topic := "__" + d.name + "-targets"
	d.broker.CreateTopic(topic, 1, map[string]string{"cleanup.policy": "compact"})
	return topic
}

// Only the claims in the state topic say that each target has had its one record of the hour, and they need two pages. The
// embedded broker is used because a real one is slow to create so many topics.
func TestPagedClaimsSurviveUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.4.0"), func(t *testing.T, from, to version) {
		const count = 1030 // A page has 1,024 claims.
		d := from.deployFake(t, 1, "")
		d.createStateTopic()
		d = d.with("\nsources:", "\ntargets: {limits: [{topics: ["+d.name+"-slow-*], rate: 1/h}]}\nsources:")
		var targets []string
		for i := range count {
			targets = append(targets, fmt.Sprint(d.name, "-slow-", i))
		}
		produceToEach := func() {
			created, err := testkafka.Admin(t, d.broker).CreateTopics(t.Context(), 1, 1, nil, targets...)
			require.NoError(t, err)
			require.NoError(t, created.Error())
			var records []*kgo.Record
			for _, target := range targets {
				records = append(records, d.waiting(0, "limited", target))
			}
			d.produce(records...)
		}
		delivered := func() (n int) {
			ends, err := testkafka.Admin(t, d.broker).ListEndOffsets(t.Context(), targets...)
			require.NoError(t, err)
			ends.Each(func(end kadm.ListedOffset) { n += int(end.Offset) })
			return n
		}

		d.stored(from, func() {
			produceToEach()
			s := d.start(from, "run")
			await(t, "delivered records", count, delivered)
			d.awaitStored("targets", `"process":"[^"]+/1".*"over":1,`)
			s.stop()
			deleted, err := testkafka.Admin(t, d.broker).DeleteTopics(t.Context(), targets...) // They would fill the recording.
			require.NoError(t, err)
			require.NoError(t, deleted.Error())
		})

		produceToEach()
		unused := d.name + "-slow-unused"
		d.broker.CreateTopic(unused, 1, nil)
		allowed := d.produce(d.waiting(0, "allowed", unused))
		s := d.start(to, "run")
		d.requireDelivered(unused, allowed) // The member has begun to send to limited targets.
		s.stop()
		require.Zero(t, delivered())
	})
}

// The reports are so many and so old that a start reads only the topic's end, where the pause is in a checkpoint alone.
func TestPauseInCheckpointSurvivesUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.4.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "")
		stateTopic := d.createStateTopic()
		paused := d.name + "-paused"
		d.broker.CreateTopic(paused, 1, nil)
		var waiting []string
		d.stored(from, func() {
			d.cli(from, "targets", "pause", paused, "--reason", "migration")
			var reports []*kgo.Record
			for range 600 {
				reports = append(reports, &kgo.Record{
					Topic: stateTopic, Key: []byte("report"), Value: []byte(`{"v":1,"member":"gone"}`), Timestamp: time.Now().Add(-5 * time.Minute),
				})
			}
			d.produce(reports...)
			waiting = d.produce(d.waiting(0, "waiting", paused))
			s := d.start(from, "run")
			d.awaitStored("targets", `"checkpoint":\{"topic_id":.*"reason":"migration"`)
			s.stop()
		}, &waiting)

		s := d.start(to, "run")
		d.deliver(nil, "after", 1)
		d.requireDelivered(paused, nil)
		d.changeTarget(from.orCurrent(), 1, "resume", paused)
		d.requireDelivered(paused, waiting)
		s.stop()
	})
}

// A previous group has paused two targets, and this group resumes one. The resume's tombstone is then deleted, as if by
// compaction, so only the record resumed/TARGET prevents a warning.
func TestKeptResumeSurvivesUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.4.0"), func(t *testing.T, from, to version) {
		previous := from.deployFake(t, 1, "") // A member searches all state topics of its cluster.
		resumed := previous.name + "-resumed"
		undecided := previous.name + "-undecided"
		d := previous.with("group: {id: "+previous.name, "group: {id: "+previous.name+"-new")
		d.name += "-new"
		d.stored(from, func() {
			s := previous.start(from, "run")
			previous.deliver(nil, "before", 1) // Its commit shows that it came before the next group.
			s.stop()

			stateTopic := d.createStateTopic()
			s = d.start(from, "run") // Before the pauses, because a group's first start waits for a decision on them.
			await(t, "a hold of what the previous group has read, or its commit", true, func() bool {
				return s.subjects("held") != nil || testkafka.Committed(t, d.broker, d.name, previous.name+"-delay")[0].Offset == 100
			})
			s.stop()
			for _, target := range []string{resumed, undecided} {
				previous.broker.CreateTopic(target, 1, nil)
				previous.cli(from, "targets", "pause", target)
			}
			s = d.start(from, "run")
			d.changeTarget(from, 1, "resume", resumed)
			kept := d.awaitRecord(stateTopic, "the kept resume", func(r *kgo.Record) bool { return string(r.Key) == "resumed/"+resumed })
			s.stop()
			testkafka.SetTopicConfig(t, d.broker, stateTopic, "cleanup.policy", "compact,delete")
			testkafka.DeleteRecords(t, d.broker, stateTopic, kept.Offset)
		})

		s := d.start(to, "run")
		var warned []string
		await(t, "a warning of the undecided pause", true, func() bool {
			warned = s.subjects("previous_pause")
			return slices.Contains(warned, undecided)
		})
		require.Equal(t, []string{undecided}, warned)
		s.stop()
	})
}

// subjects lists what a degraded reason is about.
func (s *server) subjects(reason string) (all []string) {
	for _, d := range s.status().Health.Degraded {
		if d.Reason == reason {
			all = append(all, d.Subject)
		}
	}
	return all
}
