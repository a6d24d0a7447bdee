package pending

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/scheduler"
)

const loopMaxDelay = 20_000 // ms

type loopModel struct {
	*loopCluster

	t         *testing.T
	r         *rand.Rand
	scheduled []delay.Record // the records that can be copied, also deleted ones
	decided   bool
}

func (m *loopModel) append(key, value []byte, headers ...delay.Header) delay.Record {
	rec := delay.Record{Topic: modelTopic, Offset: m.end, Timestamp: time.Now().UnixMilli(), Key: key, Value: value, Headers: headers}
	m.records = append(m.records, rec)
	m.end++
	return rec
}

func (m *loopModel) inAWhile() int64 { return time.Now().UnixMilli() + m.r.Int64N(loopMaxDelay) }

func (m *loopModel) produce() {
	key := []byte(fmt.Sprint("k", m.r.IntN(2)))
	name := fmt.Sprint("n", m.r.IntN(6))
	kind := m.r.IntN(20)
	switch {
	case kind == 0:
		m.append(key, nil, header(delay.HeaderDelayCancel, name))
	case kind == 1:
		m.append(key, nil) // malformed
	case kind == 2 && m.end > 0:
		out := (&delay.Control{Topic: modelTopic, TopicID: modelID.String(), Offsets: []int64{m.r.Int64N(m.end)}}).Record()
		m.append(out.Key, out.Value, out.Headers...)
	case kind < 8 && len(m.scheduled) > 0:
		m.produceCopy()
	default:
		headers := []delay.Header{header(delay.HeaderTargetTopic, "t"), header(delay.HeaderDelayMS, fmt.Sprint(m.r.IntN(loopMaxDelay)))}
		if kind%2 == 0 {
			headers = append(headers, header(delay.HeaderDelayName, name))
		}
		if kind%5 == 0 {
			headers = append(headers, header(delay.HeaderDelayExpiresAt, fmt.Sprint(m.inAWhile())))
		}
		m.scheduled = append(m.scheduled, m.append(key, nil, headers...))
	}
}

func (m *loopModel) produceCopy() {
	original := &m.scheduled[m.r.IntN(len(m.scheduled))]
	out := delay.CopyOf(original, modelID)
	switch kind := m.r.IntN(30); {
	case kind < 8:
		out = delay.RescheduledCopyOf(original, modelID, m.inAWhile())
	case m.decided: // The fate of the next two then depends on whether they are read before the last released record ends.
	case kind < 11:
		out = delay.HeldCopyOf(original, modelID)
	case kind == 11:
		out = delay.CopyOf(original, offset.TopicID{8})
	}
	m.scheduled = append(m.scheduled, m.append(out.Key, out.Value, out.Headers...))
}

// whileStopped appends records, lets some become overdue, and may delete the oldest.
func (m *loopModel) whileStopped() {
	for range 1 + m.r.IntN(25) {
		m.produce()
	}
	m.sentWithin(time.Duration(1+m.r.IntN(6000)) * time.Millisecond)
	if m.r.IntN(4) == 0 {
		m.records = m.records[m.r.IntN(len(m.records)/2+1):]
		m.start = m.records[0].Offset
	}
}

func (m *loopModel) decide(s *scheduler.Scheduler, since int64) {
	if h := s.Partitions()[0].Held; h != nil {
		m.decided = true
		require.True(m.t, s.Decide(modelTopic, 0, offset.Decision{Below: h.Below, Due: h.Due, Since: since}))
	}
}

// run runs a scheduler for a while, and may then take its commit away.
func (m *loopModel) run() {
	before := m.progress.latest
	s := m.startScheduler(m.t)
	m.sentWithin(3 * time.Second)
	if m.r.IntN(2) == 0 {
		m.decide(s, m.inAWhile()-loopMaxDelay)
		m.sentWithin(2 * time.Second)
	}
	s.Stop()

	commit := &m.progress.latest
	m.traces = evidence.Facts{}
	if c, ok := evidence.CheckpointOf(modelTopic, 0, modelID, commit.Offset, commit.Metadata); ok {
		m.traces.Checkpoint = &c
	}
	renamed := evidence.Traces{Others: []evidence.OtherCommit{{Group: "other", Offset: commit.Offset, Metadata: commit.Metadata}}}
	ways := []string{"kept", "kept", "kept", "deleted", "expired", "restored", "restored from an older checkpoint", "renamed", "renamed and back", "set by hand", "damaged"}
	way := ways[m.r.IntN(len(ways))]
	m.t.Logf("the commit %d of log [%d, %d) is %s", commit.Offset, m.start, m.end, way)
	switch way {
	case "deleted":
		*commit = connection.Committed{Offset: -1}
	case "expired":
		*commit = connection.Committed{Offset: -1}
		m.traces = evidence.Facts{KeptFor: time.Second}
	case "restored from an older checkpoint":
		*commit = before
		fallthrough
	case "restored":
		m.expireCommit(func() bool { return m.r.IntN(2) == 0 })
	case "renamed":
		*commit = connection.Committed{Offset: -1}
		m.traces.Traces = renamed
	case "renamed and back":
		*commit = before
		m.traces.Traces = renamed
	case "set by hand":
		*commit = connection.Committed{Offset: m.r.Int64N(m.end)}
	case "damaged":
		commit.Metadata = commit.Metadata[:len(commit.Metadata)-3]
	}
}

// expireCommit leaves only the commit's checkpoint, if it has one.
func (m *loopModel) expireCommit(drained func() bool) {
	commit := &m.progress.latest
	if c, ok := evidence.CheckpointOf(modelTopic, 0, modelID, commit.Offset, commit.Metadata); ok {
		c.Epoch = loopEpoch
		c.Drained = drained()
		m.traces.Traces = evidence.Traces{Checkpoint: &c, CheckpointAge: 2 * evidence.DefaultKeptFor}
	}
	*commit = connection.Committed{Offset: -1}
}

func (m *loopModel) scan() (free, waiting []int64) {
	bounds := kafkaadmin.Bounds{Start: m.start, End: m.end, Stable: m.end}
	p := NewPartition(m.source, kafkaadmin.TopicInfo{Name: modelTopic, ID: modelID}, 0, bounds, m.progress.latest, time.Now())
	loader := m.progress.loader(nil)
	loader.lookups = m.lookups
	loader.Load(m.t.Context(), []*Partition{p})
	fd := &finder{log: memoryLog{m.records}, p: p, filter: &Filter{}, from: p.first(), capacity: 32 << m.r.IntN(4), count: &readCount{}}
	require.NoError(m.t, fd.run(m.t.Context(), func(w *matchSet) error {
		for _, e := range w.entries {
			if e.is(held) {
				waiting = append(waiting, e.offset)
			} else {
				free = append(free, e.offset)
			}
		}
		return nil
	}))
	return free, waiting
}

// requireAgreement requires that the next scheduler sends what a scan calls pending, and holds what it calls held.
func (m *loopModel) requireAgreement() (waiting []int64) {
	free, waiting := m.scan()
	s := m.startScheduler(m.t)
	require.Equal(m.t, fmt.Sprint(free), fmt.Sprint(m.sentWithin(loopMaxDelay*time.Millisecond)), "pending")
	m.decide(s, 0)
	require.Equal(m.t, fmt.Sprint(waiting), fmt.Sprint(m.sentWithin(3*time.Second)), "held")
	return waiting
}

func TestScanAgreesWithThePartitionLoop(t *testing.T) {
	var compared []int64
	for seed := range testseed.Range(t, 800) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 1))
				m := &loopModel{loopCluster: &loopCluster{}, t: t, r: r}
				m.source = scheduler.Source{
					Rules: &delay.Rules{MaxDelay: time.Hour}, Carry: r.IntN(2) == 0, Candidate: r.IntN(4) == 0, NamesPerKey: r.IntN(2) == 0,
				}
				m.progress.latest.Offset = -1
				m.sentWithin(3 * 365 * 24 * time.Hour) // Fake time begins in 2000, when epoch milliseconds looked like seconds.
				m.whileStopped()
				for range r.IntN(4) {
					m.run()
					m.whileStopped()
				}

				compared = slices.Concat(compared, m.requireAgreement())
			})
		})
	}
	require.NotEmpty(t, compared, "no record was ever held")
}
