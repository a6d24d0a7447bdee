package pending

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/admin/retention"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/sourcelog"
)

// changeRules gives the next scheduler and scan the right rules, or one of two wrong ones.
func (m *loopModel) changeRules() {
	all := []delay.Rules{{MaxDelay: time.Hour}, {MaxDelay: time.Hour, Deny: []string{"t"}}, {MaxDelay: 5 * time.Second}}
	i := m.r.IntN(len(all))
	m.source.Rules = &all[i]
	m.source.Fingerprint = uint64(i) << 40
}

func (m *loopModel) runAndCommit() {
	s := m.startScheduler(m.t)
	m.sentWithin(3 * time.Second)
	s.Stop()
	m.traces = evidence.Facts{}
}

// prediction is what the tools say of the log and the commit.
type prediction struct {
	pending []entry       // from a search
	longest time.Duration // the longest pending delay, from the scan of check and topics retention
	atRisk  int64
}

// predict asks the tools. It requires that the search, the listing and the monitors give a record the same due time.
func (m *loopModel) predict() (said prediction) {
	ctx := m.t.Context()
	bounds := kafkaadmin.Bounds{Start: m.start, End: m.end, Stable: m.end}
	p := NewPartition(m.source, kafkaadmin.TopicInfo{Name: modelTopic, ID: modelID}, 0, bounds, m.progress.latest, time.Now())
	loader := m.progress.loader(nil)
	loader.lookups = m.lookups
	loader.Load(ctx, []*Partition{p})
	fd := &finder{log: memoryLog{m.records}, p: p, filter: &Filter{}, from: p.first(), capacity: 256, count: &readCount{}}
	require.NoError(m.t, fd.run(ctx, func(w *matchSet) error {
		said.pending = append(said.pending, w.entries...)
		return nil
	}))
	for _, e := range said.pending {
		rec := m.records[e.offset-m.start]
		oldest := inspect.Pending(rec, m.source, p.rebuild(p.set))
		listed := sourcelog.Judge(m.source, p.newParser(), &rec, e)
		require.Equal(m.t, e.is(refused), oldest.Due.IsZero())
		require.Equal(m.t, e.is(refused), listed.Refusal != nil)
		if !e.is(refused) {
			require.Equal(m.t, e.due, oldest.Due.UnixMilli())
			require.Equal(m.t, e.due, listed.Due)
		}
	}
	checked := inspect.SourcePartition{Topic: modelTopic, TopicID: modelID, End: m.end, Source: m.source, Commit: p.set, Progress: p.rebuild(p.set)}
	risk := checked.Risk(ctx, m.Resume(modelTopic, 0, modelID, p.from, offset.Position{}), 0)
	require.Empty(m.t, risk.Err)
	said.longest = time.Duration(risk.DelayMillis) * time.Millisecond
	said.atRisk = int64(risk.Records)
	return said
}

// requireFulfilled lets the scheduler send everything, and compares that with the prediction.
func (m *loopModel) requireFulfilled(s *scheduler.Scheduler, said prediction) {
	const startTime = 3 * time.Second
	began := time.Now()
	facts := retention.Facts{Delay: said.longest}
	if len(said.pending) > 0 {
		facts.Age = began.Sub(time.UnixMilli(m.records[said.pending[0].offset-m.start].Timestamp))
	}
	sent := m.sentWithin(loopMaxDelay*time.Millisecond + startTime)
	m.decide(s, 0)
	released := m.sentWithin(startTime)

	var free, waiting []int64
	var future int64
	for _, e := range said.pending {
		if e.is(held) {
			waiting = append(waiting, e.offset)
			continue
		}
		free = append(free, e.offset)
		rec := m.records[e.offset-m.start]
		due := time.UnixMilli(max(e.due, began.UnixMilli()))
		if outcome := sourcelog.Judge(m.source, delay.NewParser(modelTopic, m.source.Rules), &rec, e); outcome.DueTooLate() {
			due = began
		}
		at := m.sentAt[e.offset]
		require.WithinRange(m.t, at, due, due.Add(startTime), "offset %d", e.offset)
		written := time.UnixMilli(rec.Timestamp)
		require.LessOrEqual(m.t, at.Sub(written), facts.Lowest(startTime), "the lowest safe retention deletes offset %d", e.offset)
		if due.After(began) {
			future++
			require.LessOrEqual(m.t, due.Sub(written), said.longest, "offset %d", e.offset)
		}
	}
	require.Equal(m.t, fmt.Sprint(free), fmt.Sprint(sent), "pending")
	require.Equal(m.t, fmt.Sprint(waiting), fmt.Sprint(released), "held")
	require.GreaterOrEqual(m.t, said.atRisk, future)
}

func TestToolsAgreeWithThePartitionLoopUnderChangedRules(t *testing.T) {
	var seen entry
	for seed := range testseed.Range(t, 400) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &loopModel{loopCluster: &loopCluster{}, t: t, r: rand.New(rand.NewPCG(seed, 2))}
				m.source.Carry = m.r.IntN(2) == 0
				m.progress.latest.Offset = -1
				m.sentWithin(3 * 365 * 24 * time.Hour)
				m.whileStopped()
				for range 1 + m.r.IntN(3) {
					m.changeRules()
					if m.r.IntN(3) == 0 {
						m.run()
					} else {
						m.runAndCommit()
					}
					m.whileStopped()
				}
				m.changeRules()
				if m.r.IntN(2) == 0 {
					m.runAndCommit()
				}

				said := m.predict()
				m.requireFulfilled(m.startScheduler(t), said)
				for _, e := range said.pending {
					seen.flags |= e.flags
				}
			})
		})
	}
	require.True(t, seen.is(deferred), "no refusal was ever deferred")
	require.True(t, seen.is(held), "no record was ever held")
}
