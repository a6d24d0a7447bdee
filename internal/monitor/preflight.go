package monitor

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/internal/wait"
	"delay-scheduler/preflight"
	"delay-scheduler/scheduler"
)

const (
	checkInterval = 10 * time.Minute
	checkTimeout  = 30 * time.Second
	joinTimeout   = 30 * time.Second // then the check runs without a membership
	awaitInterval = 100 * time.Millisecond

	// rebuildTimeout keeps the first check, which fetches from every partition, from slowing a
	// rebuild. It is short because findings matter most when a rebuild takes minutes.
	rebuildTimeout = 5 * time.Second
)

// preflightMonitor repeats the preflight check in a running scheduler.
type preflightMonitor struct {
	log           *zap.Logger
	retryInterval time.Duration // replaces checkInterval while a check fails
	joined        func() bool
	rebuilt       func() bool
	check         func(ctx context.Context, joined bool) ([]preflight.Finding, error)

	mu       sync.Mutex // guards findings
	findings []preflight.Finding
}

// run checks until ctx ends. It starts after the join and the rebuild, so as not to delay them.
func (m *preflightMonitor) run(ctx context.Context) {
	await(ctx, joinTimeout, m.joined)
	await(ctx, rebuildTimeout, m.rebuilt)
	logged := map[preflight.Finding]bool{}
	for ctx.Err() == nil {
		m.checkOnce(ctx, logged)
		interval := checkInterval
		if preflight.Count(m.current())[preflight.Fail] > 0 {
			interval = m.retryInterval
		}
		wait.Sleep(ctx, interval)
	}
}

// await polls until done returns true or the timeout passes.
func await(ctx context.Context, timeout time.Duration, done func() bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !done() && ctx.Err() == nil {
		wait.Sleep(ctx, awaitInterval)
	}
}

// rebuilt reports whether all assigned partitions have read their pending records.
func rebuilt(claims int, parts []scheduler.PartitionStatus) bool {
	return len(parts) >= claims && !slices.ContainsFunc(parts, func(st scheduler.PartitionStatus) bool { return st.Rebuilding })
}

func (m *preflightMonitor) checkOnce(ctx context.Context, logged map[preflight.Finding]bool) {
	limited, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	findings, err := m.check(limited, m.joined())
	if err != nil {
		if ctx.Err() == nil {
			m.log.Warn("the cluster could not be checked", zap.Error(err))
		}
		return
	}
	m.mu.Lock()
	m.findings = findings
	m.mu.Unlock()
	for _, f := range findings {
		// Found is not in the key: it may contain a time or a count.
		key := preflight.Finding{ID: f.ID, Severity: f.Severity, Subject: f.Subject}
		if (f.Severity == preflight.Fail || f.Severity == preflight.Warn) && !logged[key] {
			logged[key] = true
			m.log.Warn("check: "+f.Found, zap.String("severity", string(f.Severity)), zap.String("check", f.ID), zap.String("subject", f.Subject), zap.String("do", f.Do))
		}
	}
}

func (m *preflightMonitor) current() []preflight.Finding {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.findings
}

// troubles are the failures, except those that retentionMonitor and groupMonitor report.
func (m *preflightMonitor) troubles() (out []scheduler.Trouble) {
	for _, f := range m.current() {
		if f.Severity != preflight.Fail || f.ID == preflight.IDPending || f.ID == preflight.IDRules || f.ID == preflight.IDOldMembers {
			continue
		}
		detail := f.ID + ": " + f.Found
		if f.Do != "" {
			detail += ": " + f.Do
		}
		out = append(out, scheduler.Trouble{Reason: reasonPreflight, Subject: f.Subject, Detail: detail})
	}
	return out
}

var findingsDesc = prometheus.NewDesc("delay_scheduler_preflight_findings", "Findings of the latest check of the cluster, by severity (fail, warn, unknown, pass).", []string{"severity"}, nil)

// Describe implements prometheus.Collector.
func (m *preflightMonitor) Describe(ch chan<- *prometheus.Desc) { ch <- findingsDesc }

// Collect implements prometheus.Collector. There is nothing before the first check.
func (m *preflightMonitor) Collect(ch chan<- prometheus.Metric) {
	findings := m.current()
	if len(findings) == 0 {
		return
	}
	for severity, n := range preflight.Count(findings) {
		ch <- prometheus.MustNewConstMetric(findingsDesc, prometheus.GaugeValue, float64(n), string(severity))
	}
}
