package demo

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"delay-scheduler/internal/base/proc"
)

// stopWait is how long the scheduler process may take to exit after SIGTERM.
const stopWait = 15 * time.Second

// childConfig is the scheduler configuration of both demos, as a format string that takes the broker's address.
const childConfig = `kafka:
  brokers: [%q]
  metadata_refresh: 1s
group:
  id: demo
  instance_id: demo-0   # a killed process gets its partitions back at once
http:
  listen: "127.0.0.1:0"
log:
  format: console
`

// child is the scheduler process of a demo.
type child struct{ proc.Scheduler }

func (c *child) start() error {
	if err := c.Start("run"); err != nil {
		return fmt.Errorf("start the scheduler: %w", err)
	}
	return nil
}

func (c *child) exitError() error {
	if err := c.Wait(); err != nil {
		return fmt.Errorf("the scheduler exited with %w, see %s", err, c.LogFile())
	}
	return nil
}

func (c *child) stop() error {
	if c.Process == nil {
		return nil
	}
	if err := c.Stop(syscall.SIGTERM, stopWait); !errors.Is(err, c.Wait()) {
		return fmt.Errorf("the scheduler did not exit within %v of SIGTERM, see %s", stopWait, c.LogFile())
	}
	return c.exitError()
}
