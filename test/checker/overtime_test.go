package main

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
)

func TestWorkloadContinuesUntilFaultsAreInjected(t *testing.T) {
	// The last planned record is due after 18 s, and overtime lasts from 16 s to 46 s at most.
	o, err := parse(strings.Fields("-seed 1 -n 1000 -rate 100 -delay 8s -named 0.3 -cancel 0.5 -backlog 10 -overtime 30s"))
	require.NoError(t, err)
	for name, tc := range map[string]struct {
		fault            time.Duration
		records, counted int
	}{
		"on time":          {15 * time.Second, 0, 1},
		"late":             {35500 * time.Millisecond, 2000, 1},
		"beyond the bound": {time.Minute, 3000, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &run{o: o, began: time.Now()}
				r.faults.extend(r.began.Add(o.span()))
				var wg sync.WaitGroup
				wg.Go(func() {
					wait.Sleep(t.Context(), tc.fault)
					r.faults.note(&r.faults.Kills, "the last fault")
					r.injected.Store(true)
				})
				all := plan(o)
				planned := len(all)
				var mu sync.Mutex // protects all
				acked, err := r.writeOvertime(t.Context(), planned, func(_ context.Context, began time.Time, writes []write, ack func(int, int64)) error {
					mu.Lock()
					defer mu.Unlock()
					for _, w := range writes {
						w.at += began.Sub(r.began)
						all = append(all, w)
						ack(w.number, int64(w.number))
					}
					return nil
				})
				wg.Wait()
				require.NoError(t, err)
				require.Equal(t, tc.counted, r.faults.Kills)

				require.Len(t, acked, len(all)-planned)
				for i, number := range acked {
					require.EqualValues(t, planned+i, number)
				}
				records := 0
				due := map[time.Duration]bool{}
				for _, w := range all {
					if w.number >= planned && w.number == w.first {
						records++
					}
					if !w.named && !w.cancel {
						due[(w.at + w.delay).Truncate(time.Second)] = true
					}
				}
				require.Equal(t, tc.records, records)
				for at := time.Duration(0); at < r.faults.until.Sub(r.began); at += time.Second {
					require.True(t, due[at], "a fault at %v would count, but hit no delivery", at)
				}
			})
		})
	}
}

func TestOvertimeRecordsDoNotCountAsWaiting(t *testing.T) {
	w, c := good(1)
	c.at += 2 * longWait.Milliseconds()
	extra := w
	extra.overtime = true
	v := judge(map[int]sourceRecord{1: w, 2: extra}, map[int][]arrived{1: {c}, 2: {c}}, rules{murmur: javaPartition, partitions: 3})
	require.Equal(t, 1, v.Overtime)
	require.Equal(t, 1, v.Waited)
}

func TestInvalidOvertimeIsRejected(t *testing.T) {
	for _, args := range []string{"-overtime 1m", "-rate 1 -overtime -1s", "-rate 1 -overtime 1m -attach a -group g"} {
		_, err := parse(strings.Fields(args))
		require.ErrorContains(t, err, "-overtime", args)
	}
}
