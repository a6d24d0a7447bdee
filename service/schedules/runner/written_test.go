package runner

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/lookup"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
)

// crashes is a schedule partition, its commit and its source, which outlive their owners.
type crashes struct {
	*testing.T
	kafkaio.Producer
	kafkaio.Session
	schedules, source []delay.Record
	commit            string
	rules             delay.Rules
	dying             bool        // the owner dies after it has written runs, before their commit
	uncommitted       bool        // runs were written since the last commit
	readErr           error       // context.DeadlineExceeded: the search hangs
	searches          []time.Time // where each began
	log               *zap.Logger
	logs              *observer.ObservedLogs
}

func withCrashes(t *testing.T, test func(*crashes)) {
	synctest.Test(t, func(t *testing.T) {
		<-time.After(time.Until(time.UnixMilli(epoch))) // A schedule cannot start in the year 2000.
		core, logs := observer.New(zap.WarnLevel)
		test(&crashes{T: t, commit: (&spec.WrittenRuns{TopicID: "id", Began: epoch, Time: epoch}).Encode(), log: zap.New(core), logs: logs})
	})
}

func appended(log []delay.Record, out delay.Outgoing) []delay.Record {
	return append(log, delay.Record{Offset: int64(len(log)), Timestamp: time.Now().UnixMilli(), Key: out.Key, Value: out.Value, Headers: out.Headers})
}

func (c *crashes) Produce(_ string, records []delay.Outgoing) {
	for _, r := range records {
		c.source = appended(c.source, r)
		c.uncommitted = true
		acknowledge([]kafkaio.Ack{{Tag: r.Tag}})
	}
}

func (c *crashes) Commit(commits []kafkaio.Commit) {
	fenced := c.dying && c.uncommitted
	c.uncommitted = false
	if fenced {
		commits[0].Done(kafkaio.ErrFenced)
		return
	}
	c.commit = commits[0].Metadata
	commits[0].Done(nil)
}

func (c *crashes) read(ctx context.Context, _ string, from, _ time.Time, each func(*delay.Record)) error {
	c.searches = append(c.searches, from)
	if errors.Is(c.readErr, context.DeadlineExceeded) {
		<-ctx.Done()
	}
	if c.readErr != nil {
		return c.readErr
	}
	first := slices.IndexFunc(c.source, func(r delay.Record) bool { return r.Timestamp >= from.UnixMilli() })
	for i := first; i >= 0 && i < len(c.source); i++ {
		each(&c.source[i])
	}
	return nil
}

func (c *crashes) set(d spec.Definition) {
	d.Target = "t"
	c.schedules = appended(c.schedules, d.Record(""))
}

// own starts an owner from the commit.
func (c *crashes) own() *partition {
	p := &partition{
		clients: &clients{limits: modelLimits, clock: &clock{local: time.Now}, producer: c, readSource: c.read, metrics: newMetrics()},
		rules:   &c.rules, log: c.log, session: c, limit: metadataLimit{bytes: 4096},
	}
	progress, err := spec.ReadProgress(c.commit, "id")
	require.NoError(c, err)
	p.resume(progress, 0)
	p.inherit(progress)
	require.NoError(c, p.beginWrites(c.Context()))
	return p
}

func (c *crashes) round(p *partition) error {
	for i := p.table.position; i < int64(len(c.schedules)); i++ {
		require.Nil(c, p.table.apply(&c.schedules[i], c.schedules[i].Timestamp))
	}
	return p.advance(c.Context(), p.now(), farFuture)
}

// work runs a round each second.
func (c *crashes) work(p *partition, seconds int) *partition {
	for range seconds {
		require.NoError(c, c.round(p))
		<-time.After(time.Second)
	}
	return p
}

// crash lets an owner write a batch, and no commit for it.
func (c *crashes) crash(p *partition) {
	c.dying = true
	require.ErrorIs(c, c.round(p), kafkaio.ErrFenced)
	c.dying = false
}

// times returns the scheduled times of a name's runs in the source, in seconds since the first.
func (c *crashes) times(name string) (seconds []int64) {
	var first int64
	for i := range c.source {
		if at, _ := delay.ScheduleTime(&c.source[i]); string(c.source[i].Key) == name {
			if seconds == nil {
				first = at.Unix()
			}
			seconds = append(seconds, at.Unix()-first)
		}
	}
	return seconds
}

func (c *crashes) requireEachSecondOnce(name string, least int) {
	c.Helper()
	times := c.times(name)
	require.GreaterOrEqual(c, len(times), least)
	for i, at := range times {
		require.EqualValues(c, i, at, "%v", times)
	}
}

var everySecond = spec.Definition{Name: "tick", Every: time.Second, Missed: spec.MissedAll}

func TestCrashRepeatsNoRun(t *testing.T) {
	withCrashes(t, func(c *crashes) {
		c.set(everySecond)
		p := c.work(c.own(), 60)
		c.crash(p)
		crashed := time.Now().Unix()
		<-time.After(2 * time.Second)
		c.work(c.own(), 10)

		c.requireEachSecondOnce("tick", 72)
		require.Len(c, c.searches, 1)
		require.GreaterOrEqual(c, c.searches[0].Unix(), crashed-5, "the search begins at the last commit")
		require.Zero(c, c.logs.Len())
	})
}

func TestCrashesDuringRecoveryRepeatNoRun(t *testing.T) {
	withCrashes(t, func(c *crashes) {
		c.set(everySecond)
		c.crash(c.work(c.own(), 10))
		for i := range 4 {
			<-time.After(4 * time.Second)
			c.set(spec.Definition{Name: strconv.Itoa(i), Every: month, Start: time.Now().UnixMilli() - 1000})
			c.crash(c.own())
			c.crash(c.own()) // It commits the first run, and dies among the ticks.
		}
		c.work(c.own(), 5)

		c.requireEachSecondOnce("tick", 31)
		for i := range 4 {
			require.Len(c, c.times(strconv.Itoa(i)), 1)
		}
	})
}

func TestCrashAmongManyRunsRepeatsNoneAndKeepsOnlyOneBatchInMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a second")
	}
	withCrashes(t, func(c *crashes) {
		const schedules = batchRuns + 500
		start := time.Now().Add(time.Minute)
		for i := range schedules {
			c.set(spec.Definition{Name: strconv.Itoa(i), Every: month, Start: start.UnixMilli()})
		}
		p := c.work(c.own(), 58)
		<-time.After(time.Second)
		require.True(c, p.table.begin(p.now(), farFuture))
		require.NoError(c, p.write(c.Context(), p.table.take(400)))
		c.crash(p)
		for i := range 1000 { // of another partition
			c.source = appended(c.source, (&spec.Definition{Name: "other-" + strconv.Itoa(i)}).Run("", start.UnixMilli(), start.UnixMilli(), 0))
		}

		p = c.work(c.own(), 1)
		require.Len(c, c.source, schedules+1000)
		require.Len(c, p.uncommitted.found, batchRuns)
		require.Empty(c, c.work(p, 5).uncommitted.found)
	})
}

func TestCleanStopNeedsNoSearch(t *testing.T) {
	withCrashes(t, func(c *crashes) {
		c.set(everySecond)
		c.work(c.own(), 3).endWrites(c.Context())
		<-time.After(5 * time.Second)
		c.work(c.own(), 3)

		c.requireEachSecondOnce("tick", 11)
		require.Empty(c, c.searches)
	})
}

func TestCommitAnnouncesRunsUntilACleanStop(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		announces := func() bool {
			return strings.Contains(testkafka.Committed(f.T, f.broker, f.config.ScheduleGroup(), f.name+"-schedule")[0].Metadata, `"writing"`)
		}
		f.withTick()
		stop := f.start()
		f.awaitRun("tick")
		require.Equal(f, !f.config.ExactlyOnce(), announces())
		stop()
		require.False(f, announces())
	})
}

func TestCrashInTheFirstBatchAfterALongStopIsSearchedFromTheStart(t *testing.T) {
	withCrashes(t, func(c *crashes) {
		c.set(spec.Definition{Name: "daily", Every: spec.Day, Missed: spec.MissedAll})
		c.work(c.own(), 1).endWrites(c.Context())
		<-time.After(10 * spec.Day)
		started := time.Now().Unix()
		c.crash(c.own())
		<-time.After(spec.Day) // The missed runs are now others, and so is the count of the skipped ones.
		c.work(c.own(), 1)

		const day = 86_400
		require.Equal(c, []int64{0, day, 2 * day, 3 * day, maxMissed * day}, c.times("daily"))
		require.GreaterOrEqual(c, c.searches[0].Unix(), started-5)
	})
}

func TestStopBeforeRecoveryLeavesTheSearchToTheNextOwner(t *testing.T) {
	withCrashes(t, func(c *crashes) {
		c.set(everySecond)
		c.crash(c.work(c.own(), 3))
		<-time.After(10 * time.Second)
		c.own().endWrites(c.Context())
		c.work(c.own(), 3)

		c.requireEachSecondOnce("tick", 16)
	})
}

func TestFailedSearchRepeatsRunsAndLosesNone(t *testing.T) {
	for name, tt := range map[string]struct {
		err               error
		maxLateness, wait time.Duration
	}{
		"refused":               {err: errors.New("denied")},
		"hangs":                 {err: context.DeadlineExceeded, wait: lookup.TrustedWait},
		"hangs, runs expire":    {err: context.DeadlineExceeded, maxLateness: 300 * time.Millisecond, wait: 150 * time.Millisecond},
		"hangs, no run expires": {err: context.DeadlineExceeded, maxLateness: time.Hour, wait: lookup.TrustedWait},
	} {
		t.Run(name, func(t *testing.T) {
			withCrashes(t, func(c *crashes) {
				c.set(everySecond)
				c.crash(c.work(c.own(), 2))
				c.readErr = tt.err
				c.rules.MaxLateness = tt.maxLateness
				began := time.Now()
				var noted error
				p := c.own()
				p.OnIncompleteSearch = func(_ string, _, _ time.Time, cause error) { noted = cause }
				c.work(p, 2)

				require.ErrorIs(c, noted, tt.err)
				require.Equal(c, tt.wait, time.Since(began)-2*time.Second)
				require.Equal(c, []int64{0, 1, 2, 2, 3}, c.times("tick")[:5])
				require.Equal(c, 1, c.logs.FilterMessageSnippet("incomplete").Len())
			})
		})
	}
}

func TestStopDuringTheSearchWritesNoRun(t *testing.T) {
	withCrashes(t, func(c *crashes) {
		c.set(everySecond)
		c.crash(c.work(c.own(), 2))
		c.readErr = context.DeadlineExceeded
		p, stop := c.own(), make(chan struct{})
		p.stop = stop
		time.AfterFunc(time.Second, func() { close(stop) })

		require.ErrorIs(c, c.round(p), errStopped)
		c.requireEachSecondOnce("tick", 3)
		require.Zero(c, c.logs.Len())
	})
}

func TestOnlyAnIdenticalRunOfThePeriodIsLeftOut(t *testing.T) {
	with := func(key string) func(*delay.Record) {
		return func(r *delay.Record) {
			r.Headers = append(r.Headers, delay.Header{Key: []byte(key), Value: []byte("1")})
		}
	}
	for name, change := range map[string]func(*delay.Record){
		"triggered":         with(delay.HeaderDelayChange),
		"carried":           with(delay.HeaderDelayCarry),
		"retried":           with(delay.HeaderOriginalTopic),
		"another value":     func(r *delay.Record) { r.Value = []byte("other") },
		"another target":    func(r *delay.Record) { r.Headers[0].Value = []byte("other") },
		"before the period": func(r *delay.Record) { r.Timestamp -= 60_000 },
	} {
		t.Run(name, func(t *testing.T) {
			withCrashes(t, func(c *crashes) {
				c.set(everySecond)
				c.crash(c.work(c.own(), 2))
				change(&c.source[2])
				c.work(c.own(), 1)

				require.Equal(c, []int64{0, 1, 2, 2}, c.times("tick"))
			})
		})
	}
}

func TestScheduleThatIsDeletedAndSetAgainHasTheSameRunsWithACrash(t *testing.T) {
	runs := func(crash bool) (times []int64) {
		withCrashes(t, func(c *crashes) {
			p := c.work(c.own(), 1)
			d := spec.Definition{Name: "sub", Every: month, Start: time.Now().UnixMilli() - 1000}
			c.set(d)
			c.schedules = appended(c.schedules, spec.Tombstone("", d.Name))
			if crash {
				c.crash(p)
			} else {
				require.NoError(c, c.round(p))
			}
			<-time.After(3 * time.Second)
			d.Start += 2000
			c.set(d)
			c.work(c.own(), 3)
			times = c.times(d.Name)
		})
		return times
	}
	require.Equal(t, []int64{0, 2}, runs(false))
	require.Equal(t, []int64{0, 2}, runs(true))
}

func TestSearchEndsBeforeAnOverdueRunExpires(t *testing.T) {
	withCrashes(t, func(c *crashes) {
		c.set(everySecond)
		c.crash(c.work(c.own(), 2))
		<-time.After(8500 * time.Millisecond) // The oldest run that has not expired has half a second left.
		c.readErr = context.DeadlineExceeded
		c.rules.MaxLateness = 4 * time.Second
		began := time.Now()
		require.NoError(c, c.round(c.own()))
		require.Equal(c, 250*time.Millisecond, time.Since(began))
	})
}
