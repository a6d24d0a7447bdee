package command

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"
)

// Signals returns two contexts. The first ends with parent or at the first SIGINT or SIGTERM, to start a graceful
// stop. The second ends at the second signal, to abort that stop.
func Signals(parent context.Context) (ctx, abort context.Context, release func()) {
	ctx, stop := context.WithCancel(parent)
	abort, skip := context.WithCancel(context.WithoutCancel(parent))
	ch := make(chan os.Signal, 2)
	signal.Notify(ch, os.Interrupt, syscall.SIGTERM)
	done := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for _, f := range []context.CancelFunc{stop, skip} {
			select {
			case <-ch:
				f()
			case <-done:
				return
			}
		}
	}()
	return ctx, abort, func() {
		signal.Stop(ch)
		close(done)
		<-ended
		stop()
		skip()
	}
}

// brokenPipes gets SIGPIPE, and nobody reads it. signal.Ignore would not do, because child processes inherit that.
var brokenPipes = make(chan os.Signal, 1)

// serviceSignals is Signals for a service, which outlives the reader of its log, and SIGHUP. But if the service logs to a
// terminal, SIGHUP means that the terminal has closed, and starts a graceful stop. It never aborts one: a closing terminal
// can send several, along with SIGTERM.
func serviceSignals(parent context.Context, log *zap.Logger, logsToTerminal bool) (ctx, abort context.Context, release func()) {
	signal.Notify(brokenPipes, syscall.SIGPIPE) // Until the exit, so that printing the last error cannot change the exit code.
	stopsAtHangup := logsToTerminal && !signal.Ignored(syscall.SIGHUP)
	running, stop := context.WithCancel(parent)
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	var listening sync.WaitGroup
	listening.Go(func() {
		for range hangups {
			if stopsAtHangup {
				stop()
				log.Info("SIGHUP stops the process, because it logs to a terminal")
			} else {
				log.Warn("SIGHUP is ignored: restart the process to apply changed settings")
			}
		}
	})
	ctx, abort, releaseOthers := Signals(running)
	return ctx, abort, func() {
		releaseOthers()
		signal.Stop(hangups)
		close(hangups)
		listening.Wait()
		stop()
	}
}

// UntilHangup returns a context that ends with parent or at SIGHUP, unless that is ignored, as under nohup.
func UntilHangup(parent context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(parent)
	}
	return signal.NotifyContext(parent, syscall.SIGHUP)
}

// Context returns a context that ends at the first signal or after timeout.
func Context(c *cobra.Command, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, _, release := Signals(c.Context())
	limited, cancel := context.WithTimeout(ctx, timeout)
	return limited, func() {
		cancel()
		release()
	}
}
