// Package fakecluster wraps a kfake cluster, so that it can be closed while a request is suspended in SleepControl.
//
// When kfake's own Close wakes a sleeping control function, that function returns holding the cluster's control
// mutex. Nothing unlocks it, so the other sleeping functions and the cluster's main goroutine can block for ever.
package fakecluster

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kfake"
)

// Cluster is a kfake cluster that can be closed safely while control functions are in SleepControl.
type Cluster struct {
	*kfake.Cluster

	closing   chan struct{}
	closeOnce sync.Once

	mu       sync.Mutex // keeps a control function from starting to sleep once Close has begun
	sleepers sync.WaitGroup
}

// New starts a cluster.
func New(opts ...kfake.Opt) (*Cluster, error) {
	cluster, err := kfake.NewCluster(opts...)
	if err != nil {
		return nil, err
	}
	return &Cluster{Cluster: cluster, closing: make(chan struct{})}, nil
}

// Closing returns a channel that is closed when Close begins.
func (c *Cluster) Closing() <-chan struct{} { return c.closing }

// SleepControl suspends the current control function until wait returns or Close begins.
// In the second case wait may still be running, or may not have been called.
func (c *Cluster) SleepControl(wait func()) {
	if !c.addSleeper() {
		return
	}
	defer c.sleepers.Done()
	c.Cluster.SleepControl(func() {
		done := make(chan struct{})
		go func() {
			defer close(done)
			wait()
		}()
		select {
		case <-done:
		case <-c.closing:
		}
	})
}

func (c *Cluster) addSleeper() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.closing:
		return false
	default:
		c.sleepers.Add(1)
		return true
	}
}

// Close wakes every sleeping control function, waits for them, and then stops the cluster. It is idempotent.
func (c *Cluster) Close() {
	c.closeOnce.Do(func() {
		c.mu.Lock()
		close(c.closing)
		c.mu.Unlock()
		c.sleepers.Wait()
		c.Cluster.Close()
	})
}
