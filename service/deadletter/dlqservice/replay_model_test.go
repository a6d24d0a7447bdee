package dlqservice

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/service/deadletter"
)

// Replays are killed, resumed, narrowed and discarded at random, while records are refused and leaders are lost. A read_uncommitted
// consumer must get each replayed record once, a replay must keep each key's order, and the store must agree with it.
func TestRandomReplaysSendEachRecordOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds for each seed")
	}
	for seed := range testseed.Range(t, 4) {
		t.Run(fmt.Sprint("embedded/", seed), func(t *testing.T) {
			t.Parallel()
			runReplayModel(t, testkafka.Fake(t, kfake.NumBrokers(3)), seed, 100)
		})
	}
	t.Run("kafka", func(t *testing.T) {
		runReplayModel(t, testkafka.Start(t, testkafka.WithBrokers(3)), testseed.Get(t), 3) // Each lost leader restarts a JVM.
	})
}

type replayModel struct {
	*replayRig
	nodes   testkafka.Nodes
	rnd     *rand.Rand
	outages int // how many more leaders may be lost

	refused map[string]bool   // the dead letters that are too large, by position
	repeats map[string]string // the dead letter that is identical to the one before it, by the position of that
	// merged has the repeat that each attempted record stood for, by its replayed-from and replay-time.
	merged map[[2]string]string
}

const modelKeys = 24

func runReplayModel(t *testing.T, b testkafka.Nodes, seed uint64, outages int) {
	m := &replayModel{
		replayRig: newReplayRig(t, b, 2), nodes: b, rnd: rand.New(rand.NewPCG(seed, 0)), outages: outages,
		refused: map[string]bool{}, repeats: map[string]string{}, merged: map[[2]string]string{},
	}
	m.options = deadletter.ReplayerOptions{Batch: 20, Patience: time.Second}
	nodes := b.NodeIDs()
	b.CreateTopicOn(m.target, [][]int32{{nodes[0]}, {nodes[1]}, {nodes[2]}}, map[string]string{"max.message.bytes": "2000"})
	m.fill(600)
	for range 30 {
		m.step()
	}
	m.options.Patience = timeout
	_, err := m.process(&fate{send: m.noteMerges}).Replay(t.Context(), deadletter.Request{}, nil)
	require.NoError(t, err)
	m.judge(true)
}

func (m *replayModel) fill(n int) {
	var letters, large []*kgo.Record
	var pairs [][2]*kgo.Record
	for i := range n {
		key := m.rnd.IntN(modelKeys)
		r := m.letter(int32(key%2), strconv.Itoa(key), i)
		letters = append(letters, r)
		switch m.rnd.IntN(20) {
		case 0:
			r.Value = incompressible(3000)
			large = append(large, r)
		case 1, 2, 3:
			repeat := m.letter(r.Partition, string(r.Key), i)
			letters = append(letters, repeat)
			pairs = append(pairs, [2]*kgo.Record{r, repeat})
		}
	}
	m.ingest(letters...)
	for _, r := range large {
		m.refused[placeOf(r)] = true
	}
	for _, pair := range pairs {
		m.repeats[placeOf(pair[0])] = placeOf(pair[1])
	}
}

// noteMerges sees which repeats a batch leaves out. Every filter of the model selects both dead letters of a pair.
func (m *replayModel) noteMerges(records []delay.Outgoing, c deadletter.Checkpoint) {
	inBatch := func(from string) bool {
		return slices.ContainsFunc(records, func(r delay.Outgoing) bool { return string(delay.Find(r.Headers, delay.HeaderReplayedFrom)) == from })
	}
	for _, r := range records {
		from := string(delay.Find(r.Headers, delay.HeaderReplayedFrom))
		repeat, err := delay.ParsePosition(m.repeats[from])
		if err == nil && repeat.Offset < c.Below && !inBatch(repeat.String()) {
			m.merged[[2]string{from, string(delay.Find(r.Headers, delay.HeaderReplayTime))}] = repeat.String()
		}
	}
}

// step lets one process do one thing, which may fail.
func (m *replayModel) step() {
	ctx, stop := context.WithCancel(m.t.Context())
	defer stop()
	f := &fate{send: m.noteMerges}
	at := int64(1 + m.rnd.IntN(25))
	var lose func() // loses a leader
	restore := func() {}
	if m.outages > 0 && m.rnd.IntN(5) == 0 {
		m.outages--
		partition := m.rnd.Int32N(3)
		lose = sync.OnceFunc(func() { restore = m.nodes.Leaderless(m.target, partition) })
		if m.rnd.IntN(2) == 0 {
			lose()
		}
	}
	stopped := m.rnd.IntN(5) == 0
	if !stopped {
		f.killAt = at + int64(m.rnd.IntN(10))
	}
	f.request = func(n int64) {
		if lose != nil && n > at/2 {
			lose()
		}
		if stopped && n == at {
			stop()
		}
	}
	d := m.process(f)
	what, err := m.act(ctx, d)
	require.NoError(m.t, d.Close())
	m.t.Logf("%s (killed at %d: %v, stopped: %v, lost leader: %v): %v", what, f.killAt, f.dead.Load(), stopped, lose != nil, err)
	require.False(m.t, errors.Is(err, deadletter.ErrRequest), "nothing calls for a refusal: %v", err)
	restore()
	m.judge(false)
}

func (m *replayModel) act(ctx context.Context, d deadletter.Operations) (what string, err error) {
	replays, err := d.Replays(ctx, 1000)
	require.NoError(m.t, err)
	replays = slices.DeleteFunc(replays, func(a deadletter.Replay) bool { return a.State == deadletter.ReplayDone })
	oneKey := deadletter.Filter{Key: new(strconv.Itoa(m.rnd.IntN(modelKeys)))}
	var r deadletter.Request
	switch n := m.rnd.IntN(10); {
	case n < 4 && len(replays) > 0:
		_, err = d.Resume(ctx, replays[m.rnd.IntN(min(len(replays), 2))].ID, false, nil)
		return "resume", err
	case n == 4, n == 5:
		oneKey.States = []deadletter.State{deadletter.Open}
		_, err = d.Change(ctx, deadletter.Change{Action: deadletter.Discard, Filter: oneKey})
		return "discard", err
	case n == 6:
		r.Filter = oneKey
	case n == 7:
		r.Max = int64(1 + m.rnd.IntN(40))
	}
	_, err = d.Replay(ctx, r, nil)
	return fmt.Sprintf("replay (one key: %v, at most %d)", r.Filter.Key != nil, r.Max), err
}

// judge compares the target with the store, which may lag only while a replay is running.
func (m *replayModel) judge(final bool) {
	t := m.t
	sent := map[string]bool{}
	arrived := m.arrived()
	for _, r := range arrived {
		require.False(t, r.Attrs.IsControl())
		from := headerOf(r, delay.HeaderReplayedFrom)
		for _, letter := range []string{from, m.merged[[2]string{from, headerOf(r, delay.HeaderReplayTime)}]} {
			require.False(t, sent[letter], "%s was sent twice", letter)
			sent[letter] = letter != ""
		}
	}
	s := m.open()
	defer s.Close()
	replays, err := s.Replays(t.Context(), 1000)
	require.NoError(t, err)
	running := false
	var records int64
	for _, a := range replays {
		require.Equal(t, a.Selected, a.Sent+a.Skipped+a.Left, a.ID)
		running = running || a.State == deadletter.ReplayRunning || a.State == deadletter.ReplayInterrupted
		records += a.Sent - a.Merged
	}
	require.False(t, running && final)
	if !running {
		require.EqualValues(t, len(arrived), records)
	}
	all, err := s.List(t.Context(), deadletter.Filter{}, deadletter.Order{Most: 1000})
	require.NoError(t, err)
	require.Empty(t, all.Next)
	sentBy := map[string]string{}
	for _, i := range all.Incidents {
		at := i.Position.String()
		sentBy[at] = i.Replay
		if i.State != deadletter.Open || !running {
			require.Equal(t, sent[at], i.State == deadletter.Replayed, "%s is %s", at, i.State)
		}
		if final && i.State == deadletter.Open {
			require.True(t, m.refused[at], "%s is still open", at)
		}
	}
	last := map[[2]string]int{}
	for _, r := range arrived {
		key := [2]string{sentBy[headerOf(r, delay.HeaderReplayedFrom)], string(r.Key)}
		n, err := strconv.Atoi(string(r.Value))
		require.NoError(t, err)
		require.GreaterOrEqual(t, n, last[key], "order of replay and key %v", key)
		last[key] = n
	}
}
