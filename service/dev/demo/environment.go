package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"delay-scheduler/devbroker"
	"delay-scheduler/internal/base/proc"
	"delay-scheduler/service/dev/writable"
)

var errInterrupted = errors.New("interrupted")

// environment is a demo's embedded broker and scheduler process, and the temporary directory for their files.
type environment struct {
	dir    string
	broker *devbroker.Broker
	child  *child
}

// newEnvironment starts a broker with the topics, and writes the scheduler's configuration without starting the
// scheduler. The callback is given the demo's temporary directory and returns extra YAML for that configuration.
func newEnvironment(binary string, more func(dir string) string, topics ...devbroker.Topic) (*environment, error) {
	dir, err := writable.MkdirTemp("delay-scheduler-demo-")
	if err != nil {
		return nil, fmt.Errorf("create the demo directory: %w: set TMPDIR to a writable one", err)
	}
	broker, err := devbroker.Start(devbroker.Options{Listen: "127.0.0.1:0", DataDir: filepath.Join(dir, "broker"), Topics: topics})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	s := &environment{dir: dir, broker: broker, child: &child{proc.Scheduler{Binary: binary, Files: filepath.Join(dir, "scheduler")}}}
	if err := s.child.Configure(fmt.Sprintf(childConfig, broker.Addr()) + more(dir)); err != nil {
		return nil, errors.Join(err, broker.Close(), os.RemoveAll(dir))
	}
	return s, nil
}

// close stops the scheduler and the broker. If the demo failed, it keeps the temporary directory with the scheduler's log.
func (s *environment) close(ctx context.Context, out io.Writer, err error, kept bool) error {
	err = errors.Join(err, s.child.stop(), s.broker.Close())
	switch {
	case err == nil && kept:
		return os.RemoveAll(s.dir)
	case ctx.Err() != nil:
		return errors.Join(errInterrupted, os.RemoveAll(s.dir))
	}
	fmt.Fprintf(out, "the scheduler's log is %s\n", s.child.LogFile())
	return err
}
