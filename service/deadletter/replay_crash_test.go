package deadletter

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/internal/refetch"
)

// replayEnv is a cluster and a journal that outlive the processes of a test.
type replayEnv struct {
	brokers *brokers
	journal *fakeJournal
	// skips has the dead letters that cannot be sent, and the note that each must get.
	skips map[delay.Position]string
}

func newReplayEnv() *replayEnv {
	b := newBrokers()
	b.addDeadLetters("a-dlq", 0, "a", 11)
	b.addDeadLetters("a-dlq", 1, "a", 4)
	b.addDeadLetters("b-dlq", 0, "b", 5)
	return &replayEnv{brokers: b, journal: newFakeJournal(b)}
}

// newReplayEnvWithSkips is like newReplayEnv, but a dead letter is skipped at each stage: fetching, routing and sending. The
// journal records skips slowly, so that a checkpoint passes any skip that the replay does not wait for.
func newReplayEnvWithSkips() *replayEnv {
	const tooLarge = "too large"
	w := newReplayEnv()
	w.journal.skipTakes = time.Second
	w.skips = map[delay.Position]string{
		{Topic: "a-dlq", Offset: 1}: refetch.WhyCompacted,
		{Topic: "a-dlq", Offset: 7}: whyNoOrigin,
		{Topic: "b-dlq", Offset: 1}: tooLarge,
	}
	log := w.brokers.letters["a-dlq"][0]
	log[7].Headers = nil
	w.brokers.letters["a-dlq"][0] = slices.Delete(log, 1, 2)
	w.brokers.refuse = func(r delay.Outgoing) string {
		if string(r.Value) == "b-dlq/0/1" {
			return tooLarge
		}
		return ""
	}
	return w
}

// process returns a Replayer whose fake process is killed at the given step, or never if the step is 0.
func (w *replayEnv) process(last int) (*Replayer, *fakeProcess) {
	m := &fakeProcess{last: last}
	o := ReplayerOptions{Batch: 3}
	return NewReplayer(o, w.journal.of(m), w.brokers.as(m), zap.NewNop()), m
}

// requireArrivedOnce asserts that every dead letter reached its target exactly once, except those in w.skips.
func (w *replayEnv) requireArrivedOnce(t *testing.T) {
	t.Helper()
	for topic, partitions := range w.brokers.letters {
		var want []string
		for _, records := range partitions {
			for _, r := range records {
				if w.skips[delay.Position{Topic: topic, Partition: r.Partition, Offset: r.Offset}] == "" {
					want = append(want, string(r.Value))
				}
			}
		}
		slices.Sort(want)
		require.Equal(t, want, w.brokers.values(topic[:1]))
	}
}

// requireOnce is like requireArrivedOnce, and also checks the journal.
func (w *replayEnv) requireOnce(t *testing.T) {
	t.Helper()
	w.requireArrivedOnce(t)
	sendable := 20 - len(w.skips)
	states := map[State]int{Replayed: sendable}
	for at, why := range w.skips {
		states[Open]++
		require.Equal(t, why, w.journal.note(at.Topic, at.Partition, at.Offset), at)
	}
	require.Equal(t, states, w.journal.states())
	var sent int64
	for _, r := range w.journal.replays {
		require.Equal(t, r.Selected, r.Sent+r.Skipped+r.Left, "account of %s", r.ID)
		require.Zero(t, r.Left, "left in %s", r.ID)
		require.NotEqual(t, ReplayRunning, r.State, r.ID)
		sent += r.Sent
	}
	require.Equal(t, int64(sendable), sent)
}

func TestReplaySendsEachDeadLetterOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		p, _ := w.process(0)
		done, err := p.Replay(t.Context(), Request{By: "anna"}, nil)
		require.NoError(t, err)
		require.Equal(t, ReplayDone, done.State)
		require.Equal(t, int64(20), done.Sent)
		w.requireOnce(t)
		again, err := p.Replay(t.Context(), Request{By: "anna"}, nil)
		require.NoError(t, err)
		require.Zero(t, again.Selected)
	})
}

// The process is killed at each step in turn. The replay is then resumed, or a new one started.
func TestKilledReplayNeitherRepeatsNorSkips(t *testing.T) {
	steps := stepsOf(t)
	for _, goOn := range []struct {
		name string
		with func(context.Context, *testing.T, *replayEnv, *Replayer) error
	}{
		{"resumed", resumeLast},
		{"begun anew", beginAnew},
		{"resumed for a moment, then begun anew", resumeForAMoment},
	} {
		t.Run(goOn.name, func(t *testing.T) {
			for last := 1; last <= steps; last++ {
				killedAt(t, goOn.with, last)
			}
		})
	}
}

// The process that takes over a killed replay is killed too, at each of its steps in turn.
func TestReplayKilledTwiceNeitherRepeatsNorSkips(t *testing.T) {
	steps := stepsOf(t)
	for first := 1; first <= steps; first++ {
		for second := 1; second <= steps; second++ {
			with := beginAnew
			if (first+second)%2 == 0 {
				with = resumeLast
			}
			killedAt(t, with, first, second)
		}
	}
}

// stepsOf counts the steps of a replay that is not killed.
func stepsOf(t *testing.T) (steps int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p, life := newReplayEnvWithSkips().process(0)
		_, err := p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		steps = life.steps
	})
	require.Greater(t, steps, 20)
	return steps
}

// killedAt runs one process for each given step and kills it there, then lets a last process finish.
func killedAt(t *testing.T, goOn func(context.Context, *testing.T, *replayEnv, *Replayer) error, lasts ...int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnvWithSkips()
		for n, last := range append(lasts, 0) {
			p, _ := w.process(last)
			var err error
			if n == 0 {
				_, err = p.Replay(t.Context(), Request{}, nil)
			} else {
				err = goOn(t.Context(), t, w, p)
			}
			if last == 0 {
				require.NoError(t, err, "after deaths at %v", lasts)
			}
			time.Sleep(31 * time.Second) //nolint:forbidigo // others may take over then
		}
		w.requireOnce(t)
	})
	if t.Failed() {
		t.Fatalf("after deaths at steps %v", lasts)
	}
}

// resumeLast resumes the newest replay, if there is one, and replays the remaining dead letters.
func resumeLast(ctx context.Context, t *testing.T, w *replayEnv, p *Replayer) error {
	all, err := w.journal.of(&fakeProcess{}).Replays(ctx, 1)
	require.NoError(t, err)
	if len(all) > 0 && all[0].State != ReplayDone {
		if _, err := p.Resume(ctx, all[0].ID, false, nil); err != nil {
			return fmt.Errorf("resume: %w", err)
		}
	}
	return beginAnew(ctx, t, w, p)
}

// resumeForAMoment resumes a replay and stops it again.
func resumeForAMoment(ctx context.Context, t *testing.T, w *replayEnv, p *Replayer) error {
	all, err := w.journal.of(&fakeProcess{}).Replays(ctx, 1)
	require.NoError(t, err)
	if len(all) > 0 {
		stopped, stop := context.WithCancel(ctx)
		stop()
		_, _ = p.Resume(stopped, all[0].ID, false, nil)
		time.Sleep(31 * time.Second) //nolint:forbidigo // it may not have got as far as to end it
	}
	return beginAnew(ctx, t, w, p)
}

func beginAnew(ctx context.Context, _ *testing.T, _ *replayEnv, p *Replayer) error {
	_, err := p.Replay(ctx, Request{}, nil)
	return err
}
