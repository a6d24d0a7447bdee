package monitor

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/preflight"
)

func yes() bool { return true }

func TestFirstClusterCheckWaitsForPartitionsToLoad(t *testing.T) {
	for name, tc := range map[string]struct{ over, checked time.Duration }{
		"short": {time.Second, time.Second}, "long": {time.Hour, rebuildTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, checked := time.Now(), make(chan time.Duration, 1)
				m := &preflightMonitor{
					log: zap.NewNop(), retryInterval: time.Hour, joined: yes,
					rebuilt: func() bool { return time.Since(began) >= tc.over },
					check: func(context.Context, bool) ([]preflight.Finding, error) {
						checked <- time.Since(began)
						return nil, nil
					},
				}
				stop := start(t, m.run)
				require.Equal(t, tc.checked, <-checked)
				stop()
			})
		})
	}
}

func TestRebuildIsDoneOnlyWhenAllPartitionsAreRead(t *testing.T) {
	read, reading := scheduler.PartitionStatus{}, scheduler.PartitionStatus{Rebuilding: true}
	require.True(t, rebuilt(0, nil))
	require.True(t, rebuilt(2, []scheduler.PartitionStatus{read, read}))
	require.False(t, rebuilt(2, []scheduler.PartitionStatus{read}), "the other has shown nothing yet")
	require.False(t, rebuilt(2, []scheduler.PartitionStatus{read, reading}))
}

func TestHangingClusterCheckDoesNotBlockShutdown(t *testing.T) {
	asked := make(chan bool, 1)
	m := &preflightMonitor{
		log: zap.NewNop(), retryInterval: time.Millisecond, joined: yes, rebuilt: yes,
		check: func(ctx context.Context, _ bool) ([]preflight.Finding, error) {
			_, limited := ctx.Deadline()
			asked <- limited
			<-ctx.Done()
			return nil, context.Cause(ctx)
		},
	}
	stop := start(t, m.run)
	require.True(t, <-asked, "it has to be cut off some day")
	stop()
	require.Empty(t, m.troubles())
}

func TestRepeatedFindingIsLoggedOnce(t *testing.T) {
	seen, logged := observer.New(zap.WarnLevel)
	checked := make(chan struct{})
	n := 0
	m := &preflightMonitor{
		log: zap.New(seen), retryInterval: time.Millisecond, joined: yes, rebuilt: yes,
		check: func(context.Context, bool) ([]preflight.Finding, error) {
			if n++; n == 3 {
				close(checked)
			}
			return []preflight.Finding{
				{ID: preflight.IDPending, Severity: preflight.Fail, Subject: "a", Found: "in " + strconv.Itoa(n)},
				{ID: preflight.IDGroup, Severity: preflight.Unknown, Subject: "g", Found: "no answer"},
			}, nil
		},
	}
	stop := start(t, m.run)
	<-checked
	stop()
	require.Len(t, logged.All(), 1)
	require.Equal(t, "check: in 1", logged.All()[0].Message)
	require.Empty(t, m.troubles(), "the margin tells by partition")
}

func start(t *testing.T, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

func TestRepeatedRecheckRequestsStartOnlyOneClusterCheck(t *testing.T) {
	for name, onDemand := range map[string]bool{"periodic": false, "on demand": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				checks := 0
				m := &preflightMonitor{
					log: zap.NewNop(), retryInterval: time.Hour, joined: yes, rebuilt: yes, wake: make(chan struct{}, 1),
					check: func(ctx context.Context, _ bool) ([]preflight.Finding, error) {
						checks++
						wait.Sleep(ctx, time.Second)
						return []preflight.Finding{{ID: preflight.IDRetention, Severity: preflight.Fail, Found: strconv.Itoa(checks)}}, nil
					},
				}
				run := m.run
				if onDemand {
					run = m.runOnDemand
				}
				m.request()
				defer start(t, run)()
				for _, want := range []string{"1", "2"} {
					m.request()
					m.request()
					require.True(t, m.report().Running)
					wait.Sleep(t.Context(), 2*time.Second)
					m.request() // This is ignored, because the last check has just ended.
					wait.Sleep(t.Context(), checkGap)
					require.False(t, m.report().Running)
					require.Equal(t, want, m.report().Findings[0].Found)
				}
				require.Equal(t, onDemand, len(m.troubles()) == 0)
			})
		})
	}
}

func TestFailedClusterCheckIsWarningUntilOneSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		compacted := preflight.Finding{ID: preflight.IDRetention, Severity: preflight.Fail, Subject: "a-delay", Found: "compacted"}
		results := []error{nil, context.DeadlineExceeded, context.DeadlineExceeded, nil}
		m := &preflightMonitor{
			log: zap.NewNop(), retryInterval: time.Minute, joined: yes, rebuilt: yes,
			check: func(context.Context, bool) ([]preflight.Finding, error) {
				err := results[0]
				results = results[1:]
				return []preflight.Finding{compacted}, err
			},
		}
		defer start(t, m.run)()
		wait.Sleep(t.Context(), time.Second)
		for _, want := range [][]string{{"a-delay"}, {"a-delay", "check"}, {"a-delay", "check"}} {
			require.Equal(t, want, subjects(m.troubles()))
			wait.Sleep(t.Context(), time.Minute)
		}
		require.Equal(t, []string{"a-delay"}, subjects(m.troubles()))
	})
}

func subjects(troubles []kafkaio.Trouble) (all []string) {
	for _, trouble := range troubles {
		all = append(all, trouble.Subject)
	}
	return all
}
