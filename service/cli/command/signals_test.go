//go:build unix

package command

import (
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestSIGHUPNeverAbortsAndStopsOnlyInATerminal(t *testing.T) {
	own := make(chan os.Signal, 1)
	for name, test := range map[string]struct{ terminal, ignored, stops bool }{
		"service":                  {},
		"terminal":                 {terminal: true, stops: true},
		"terminal, and it ignores": {terminal: true, ignored: true},
	} {
		t.Run(name, func(t *testing.T) {
			if test.ignored {
				signal.Ignore(syscall.SIGHUP)
			} else {
				signal.Notify(own, syscall.SIGHUP) // The test may run under nohup.
				defer signal.Stop(own)
			}
			core, logged := observer.New(zap.InfoLevel)
			ctx, abort, release := serviceSignals(t.Context(), zap.New(core), test.terminal)
			defer release()

			for n := 1; n <= 3; n++ {
				require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGHUP))
				require.Eventually(t, func() bool { return logged.Len() == n }, time.Minute, time.Millisecond)
			}

			require.Equal(t, test.stops, ctx.Err() != nil)
			require.NoError(t, abort.Err())
		})
	}
}
