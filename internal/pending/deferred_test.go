package pending

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/kafka"
)

// changeRules gives the next scheduler and scan the right rules, or one of two wrong ones.
func (m *loopModel) changeRules() {
	all := []delay.Rules{{MaxDelay: time.Hour}, {MaxDelay: time.Hour, Deny: []string{"t"}}, {MaxDelay: 5 * time.Second}}
	i := m.r.IntN(len(all))
	m.source.Rules = &all[i]
	m.source.Fingerprint = uint64(i) << 40
}

// scanDeferred returns the records that are due by a time, and the later ones that are deferred.
func (m *loopModel) scanDeferred(by time.Time) (early, late []int64) {
	bounds := kafka.Bounds{Start: m.start, End: m.end, Stable: m.end}
	p := NewPartition(m.source, kafka.TopicInfo{Name: modelTopic, ID: modelID}, 0, bounds, m.progress.latest, time.Now())
	loader := m.progress.loader(nil)
	loader.lookups = m.lookups
	loader.Load(m.t.Context(), []*Partition{p})
	sc := &scan{log: memoryLog{m.records}, p: p, filter: &Filter{}, from: p.first(), capacity: 256, progress: &progress{}}
	require.NoError(m.t, sc.run(m.t.Context(), func(w *matchSet) error {
		for _, e := range w.entries {
			switch {
			case e.is(held):
			case e.due <= by.UnixMilli():
				early = append(early, e.offset)
			case e.is(deferred):
				late = append(late, e.offset)
			}
		}
		return nil
	}))
	return early, late
}

func TestScanAgreesWithThePartitionLoopUnderChangedRules(t *testing.T) {
	const wait = 3 * time.Second
	compared := 0
	for seed := range testseed.Range(t, 200) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &loopModel{loopCluster: &loopCluster{exact: true}, t: t, r: rand.New(rand.NewPCG(seed, 2))}
				m.source.Carry = m.r.IntN(2) == 0
				m.progress.latest.Offset = -1
				m.sentWithin(3 * 365 * 24 * time.Hour)
				m.whileStopped()
				for range 1 + m.r.IntN(3) {
					m.changeRules()
					s := m.startScheduler(t)
					m.sentWithin(wait)
					s.Stop()
					m.whileStopped()
				}
				m.changeRules()

				free, _ := m.scan()
				due, waiting := m.scanDeferred(time.Now().Add(wait))
				m.startScheduler(t)
				early := m.sentWithin(wait)
				late := m.sentWithin(loopMaxDelay * time.Millisecond)
				require.Subset(t, early, due)
				require.Subset(t, late, waiting)
				require.ElementsMatch(t, free, append(early, late...))
				compared += len(waiting)
			})
		})
	}
	require.Positive(t, compared, "no refusal was ever deferred")
}
