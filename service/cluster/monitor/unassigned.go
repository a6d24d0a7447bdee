package monitor

import (
	"sync"
	"time"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/cluster/preflight"
)

// unassignedGrace is how long partitions may lack an owner. A restarted static member first gets its old assignment back, and
// then rejoins for the partitions that were added.
const unassignedGrace = 3 * time.Second

// unassignedMonitor reports source partitions to which a member subscribes, and which no member owns.
type unassignedMonitor struct {
	mu      sync.Mutex // guards what follows
	since   time.Time  // when partitions were first found without an owner; zero if all have one
	current []kafkaio.Trouble
}

// observe checks a description of the group. During a rebalance it keeps the last result.
func (m *unassignedMonitor) observe(group preflight.Group, now time.Time) {
	if !group.Settled() {
		return
	}
	var found []kafkaio.Trouble
	for _, f := range group.Unassigned() {
		found = append(found, kafkaio.Trouble{Reason: reasonUnassigned, Subject: f.Subject, Detail: f.Found + ": " + f.Do})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case found == nil:
		m.since = time.Time{}
		m.current = nil
	case m.since.IsZero():
		m.since = now
	case now.Sub(m.since) >= unassignedGrace:
		m.current = found
	}
}

func (m *unassignedMonitor) troubles() []kafkaio.Trouble {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.current
}
