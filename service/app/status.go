package app

import (
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/stage"
)

// Status is the response of /v1/status.
type Status struct {
	Version    string                      `json:"version"`
	Started    time.Time                   `json:"started"`
	Group      string                      `json:"group"`
	Health     admin.Health                `json:"health"`
	Budget     BudgetStatus                `json:"budget"`
	Outages    []Outage                    `json:"outages,omitempty"`
	Partitions []scheduler.PartitionStatus `json:"partitions"`
	Lanes      []forward.LaneStatus        `json:"lanes"`
	// Stages describes each source topic, counting only the partitions assigned to this process. Related topics, such as dead-letter
	// topics, are included only if this process is the group member that monitors them.
	Stages []stage.Stage `json:"stages"`
}

// Outage describes a target that is failing (its circuit breaker is open), or is catching up after such a failure.
type Outage monitor.Outage

// BudgetStatus reports the use of memory.budget and the memory limit of the process.
type BudgetStatus struct {
	UsedBytes  int64 `json:"used_bytes"`
	IndexBytes int64 `json:"index_bytes"` // part of UsedBytes; the rest is payloads and in-flight records
	LimitBytes int64 `json:"limit_bytes"`
	// ProcessBytes is the most memory that the whole process uses: 1.2 x memory.budget +
	// memory.max_in_flight + 80 MiB.
	ProcessBytes int64 `json:"process_bytes"`
}

// Status returns a snapshot of the whole process.
func (a *App) Status() Status {
	st := Status{Version: a.version, Started: a.started, Group: a.config.Group.ID, Health: a.health.now()}
	p := a.parts.Load()
	if p == nil {
		return st
	}
	st.Partitions = p.scheduler.Partitions()
	need := setup.MemoryNeed(a.config, int(a.schedulePartitions.Load()))
	st.Budget = BudgetStatus{UsedBytes: p.budget.Used(), LimitBytes: p.budget.Limit(), ProcessBytes: need}
	for i := range st.Partitions {
		st.Budget.IndexBytes += st.Partitions[i].IndexBytes
	}
	for _, o := range monitor.Outages(p.sources.Guards, st.Partitions, wall.Now()) {
		st.Outages = append(st.Outages, Outage(o))
	}
	st.Lanes = p.forwarder.Lanes()
	st.Stages = p.monitors.Stages.Stages()
	return st
}
