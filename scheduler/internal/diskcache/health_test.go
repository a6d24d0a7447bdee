package diskcache

import (
	"crypto/fips140"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testdisk"
)

func TestFailureIsShownWhileItLasts(t *testing.T) {
	for fault, want := range map[testdisk.Fault]string{testdisk.Failing: "input/output error", testdisk.Hanging: "no answer"} {
		t.Run(string(fault), func(t *testing.T) {
			withCache(t, 8<<20, func(t *testing.T, f *fixture) {
				require.Zero(t, f.Problems())
				f.disk.Set(fault)
				for range 100 {
					after(2 * idleInterval)
					require.Contains(t, f.Problems().Failure, want)
				}
				f.disk.Set(testdisk.Healthy)
				after(failureShownFor)
				require.Zero(t, f.Problems())
				require.Equal(t, 1, f.warnings.Len())
			})
		})
	}
}

func TestShortageIsShownWhileRecordsDoNotFit(t *testing.T) {
	withCache(t, 256<<10, func(t *testing.T, f *fixture) {
		l := f.open()
		l.scatter(2000, 1)
		after(time.Hour)
		require.Equal(t, "it is full: raise memory.cache_size", f.Problems().Shortage)
		l.deliverAll(500)
		l.scatter(500, 1)
		require.Zero(t, f.Problems())
	})
}

func TestSmallDiskIsShownBeforeABacklog(t *testing.T) {
	withCache(t, 8<<20, func(t *testing.T, f *fixture) {
		f.disk.SetSpace(164<<20, 1000<<20)
		after(2 * idleInterval)
		require.Contains(t, f.Problems().Shortage, "it can use 3 of 8 MiB")
	})
}

func TestCacheIsOffInFIPSOnlyMode(t *testing.T) {
	if os.Getenv("GODEBUG") != "fips140=only" { // The mode is fixed when a process starts.
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "GODEBUG=fips140=only")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	require.True(t, fips140.Enforced())
	require.ErrorContains(t, Check(t.TempDir()), "fips140=only")
}
