package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/proc"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/port"
)

const (
	// largeBudget is a memory.budget that holds a million payloads, for measurements that refetches would distort.
	largeBudget = "1GiB"
	// stopWait is how long a process may take to exit after SIGTERM.
	stopWait = 40 * time.Second
	// readyWait is how long a process may take to get its partitions on a busy machine.
	readyWait = 60 * time.Second
	// slowPoll is the usual interval between status requests. It is long enough not to affect a measurement.
	slowPoll = 50 * time.Millisecond
	// fastPoll is the polling interval for waits that are themselves being timed.
	fastPoll = 10 * time.Millisecond
)

// settings holds the configuration choices for a scheduler under measurement. The zero value is the usual setup.
type settings struct {
	budget  string // memory.budget; "": the default
	member  int    // the process's index in its group
	ca      string // the file of the CA certificate; "": no TLS
	retry   string // the source's retry policy, as YAML; "": none
	limits  string // targets.limits, as YAML; "": none
	dlq     string // the topic that the DLQ service reads; "": no service
	backlog int    // how many records stay pending after the traffic is delivered

	partitions   int    // of the source; 0: the usual number
	tenantHeader string // targets.tenant_header; "": none

	schedules string        // the schedule topic; "": none
	interval  time.Duration // transaction.interval; 0: the default
	precision time.Duration // forward.precision; 0: the default

	clientID  string // kafka.client_id; "": the default
	cacheDir  string // memory.cache_dir; "": no cache
	cacheSize int64
	inFlight  int64 // memory.max_in_flight; 0: the default

	defaultGroup bool // leave group.instance_id unset
	exactlyOnce  bool
	carry        bool
	logOrder     bool // sources[].overdue_order is log
}

// process is a scheduler under measurement. It is a static group member unless its settings say
// otherwise, so after a kill it gets its partitions back without a rebalance.
type process struct {
	proc.Scheduler
	settings
	source  string // the source topic, and also the group id
	brokers []string
	config  func() string // returns the configuration, as YAML
	stopped bool
}

// process returns a scheduler for the fixture's source, configured but not started.
func (f *fixture) process(s settings) *process {
	b := f.b
	p := &process{settings: s, source: f.source, brokers: b.cluster.brokers}
	p.Scheduler = proc.Scheduler{Binary: b.o.bin, Files: filepath.Join(b.dir, p.instanceID()), Detach: true}
	if s.ca != "" {
		p.brokers = b.cluster.server.ListenerAddrs(tlsListener)
	}
	p.config = p.usualConfig
	p.configure()
	f.onClose(p.stop)
	return p
}

// start starts a scheduler on the fixture's source, and waits until it has all partitions.
func (f *fixture) start(ctx context.Context, s settings) *process {
	p := f.process(s)
	p.start()
	p.awaitReady(ctx)
	return p
}

// startWithDefaults starts a scheduler with a minimal configuration that the last release accepts, and does not wait until it is
// ready. The consumer group is named after the first source topic.
func (f *fixture) startWithDefaults(b *bench, name string, sources []string, dlq string) *process {
	return f.startWith(b, name, sources, dlq, "")
}

// startWith is like startWithDefaults, and appends more YAML to the configuration.
func (f *fixture) startWith(b *bench, name string, sources []string, dlq, more string) *process {
	p := &process{Scheduler: proc.Scheduler{Binary: b.o.bin, Files: filepath.Join(b.dir, name), Detach: true}, source: sources[0]}
	p.config = func() string {
		return fmt.Sprintf("kafka: {brokers: [\"%s\"]}\ngroup: {id: %s}\nsources: [{topics: [%s], dead_letter_topic: %s}]\nhttp: {listen: %q, pprof: true}\n",
			strings.Join(b.cluster.brokers, `", "`), p.source, strings.Join(sources, ", "), dlq, p.Addr) + more
	}
	f.onClose(p.stop)
	p.start()
	return p
}

func (p *process) instanceID() string { return fmt.Sprintf("%s-%d", p.source, p.member) }

// usualConfig returns the process's YAML configuration. It omits unused features, whose keys an earlier build may not know.
func (p *process) usualConfig() string {
	source, instance := "", p.instanceID()
	if p.retry != "" {
		source = "\n    retry: " + p.retry
	}
	if p.carry {
		source += "\n    carry: true"
	}
	if p.logOrder {
		source += "\n    overdue_order: log"
	}
	if p.defaultGroup {
		instance = ""
	}
	client := ""
	if p.clientID != "" {
		client = "\n  client_id: " + p.clientID
	}
	memory := cmp.Or(p.budget, config.Default().Memory.Budget.String())
	if p.inFlight > 0 {
		memory += fmt.Sprintf("\n  max_in_flight: %dKiB", p.inFlight>>10)
	}
	if p.cacheDir != "" {
		memory += fmt.Sprintf("\n  cache_dir: %q\n  cache_size: %dMiB", p.cacheDir, p.cacheSize>>20)
	}
	text := fmt.Sprintf(`kafka:%s
  brokers: ["%s"]
  tls: {enabled: %t, ca_file: %q}
group:
  id: %s
  instance_id: %q
sources:
  - topics: [%q]%s
memory:
  budget: %s
http:
  listen: %q
  pprof: true
`, client, strings.Join(p.brokers, `", "`), p.ca != "", p.ca, p.source, instance, p.source, source, memory, p.Addr)
	if p.exactlyOnce {
		text += "delivery: exactly-once\n"
	}
	if p.interval > 0 {
		text += fmt.Sprintf("transaction: {interval: %v}\n", p.interval)
	}
	if p.limits != "" || p.tenantHeader != "" {
		text += "targets:\n"
	}
	if p.tenantHeader != "" {
		text += "  tenant_header: " + p.tenantHeader + "\n"
	}
	if p.limits != "" {
		text += "  limits: " + p.limits + "\n"
	}
	if p.precision > 0 {
		text += fmt.Sprintf("forward: {precision: %v}\n", p.precision)
	}
	if p.schedules != "" {
		text += fmt.Sprintf("schedules: {topics: [%q], max_count: 2000000, max_bytes: 1GiB}\n", p.schedules)
	}
	if p.dlq != "" {
		text += fmt.Sprintf("dead_letters:\n  enabled: true\n  topics: [%q]\n  data_dir: %q\n", p.dlq, p.Files+".data")
	}
	return text
}

func (p *process) configure() {
	p.Addr = must(port.Free())
	check(p.Configure(p.config()))
}

// start starts the process, or restarts it after Kill. It does not wait.
func (p *process) start() {
	p.configure()
	check(p.Start("run"))
}

// stop shuts the scheduler down gracefully, if it is running.
func (p *process) stop() {
	if p.Process == nil || p.stopped {
		return
	}
	p.stopped = true
	if err := p.Stop(syscall.SIGTERM, stopWait); err != nil {
		check(fmt.Errorf("stop the scheduler, see %s: %w", p.LogFile(), err))
	}
}

func (p *process) usage() usage { return must(usageOf(p.Pid())) }

func (p *process) status(ctx context.Context) (s status, err error) {
	body, err := p.Get(ctx, "/v1/status", nil)
	if err == nil {
		err = json.Unmarshal(body, &s)
	}
	return s, err
}

// await polls the status until it meets a condition, and returns that status.
func (p *process) await(ctx context.Context, timeout, poll time.Duration, what string, condition func(status) bool) (last status) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		if s, err := p.status(ctx); err == nil {
			if last = s; condition(s) {
				return s
			}
		}
		if !p.Running() {
			check(fmt.Errorf("wait for %s: the scheduler has ended (%w), see %s", what, p.Wait(), p.LogFile()))
		}
		if !wait.Sleep(ctx, poll) {
			check(fmt.Errorf("wait for %s: %d records are pending in %d partitions, see %s: %w", what, last.pending(), len(last.Partitions), p.LogFile(), context.Cause(ctx)))
		}
	}
}

func (p *process) awaitJoined(ctx context.Context) {
	all := cmp.Or(p.partitions, partitions)
	p.await(ctx, readyWait, fastPoll, "the partitions", func(s status) bool { return s.Health.Ready && len(s.Partitions) == all })
}

// awaitReady waits until the scheduler owns all partitions, and stores their progress as exact offsets.
func (p *process) awaitReady(ctx context.Context) {
	p.awaitJoined(ctx)
	p.await(ctx, readyWait, slowPoll, "exact progress in every partition", status.exact)
}

func (p *process) awaitPending(ctx context.Context, n int) status {
	return p.await(ctx, timeoutFor(n), fastPoll, "the records to be pending", func(s status) bool { return s.pending() == n })
}

// awaitPendingBefore waits until n records are pending. It fails with errNotPending if their due time is about to arrive.
func (p *process) awaitPendingBefore(ctx context.Context, n int, due time.Time) {
	ctx, cancel := context.WithDeadlineCause(ctx, due.Add(-2*slowPoll), errNotPending)
	defer cancel()
	p.await(ctx, time.Until(due)+time.Second, slowPoll, "the records to be pending", func(s status) bool { return s.pending() == n })
}

// awaitForwarded waits until all records are forwarded, except p.backlog long-delayed ones. n only scales the timeout.
func (p *process) awaitForwarded(ctx context.Context, n int) {
	p.await(ctx, timeoutFor(n), slowPoll, "the records to be forwarded", func(s status) bool {
		return len(s.Partitions) == cmp.Or(p.partitions, partitions) && s.pending() == p.backlog
	})
}

// liveHeap forces garbage collections in the process and returns the bytes that survive.
func (p *process) liveHeap(ctx context.Context) float64 {
	var page []byte
	for range 2 { // Collect twice, because a sync.Pool keeps its contents through one collection.
		page = must(p.Get(ctx, "/debug/pprof/heap?gc=1&debug=1", nil))
	}
	_, rest, _ := strings.Cut(string(page), "# HeapAlloc = ")
	value, _, _ := strings.Cut(rest, "\n")
	return must(strconv.ParseFloat(value, 64))
}

// profileCPU starts a CPU profile of the process if -profile is set. The returned function waits for its end.
func (b *bench) profileCPU(ctx context.Context, p *process, name string, length time.Duration) (wait func()) {
	done := make(chan error, 1)
	go func() {
		done <- try(func() {
			b.saveProfile(ctx, p, fmt.Sprintf("profile?seconds=%d", int(max(length.Seconds(), 1))), name+".cpu")
		})
	}()
	return func() { check(<-done) }
}

func (b *bench) profileHeap(ctx context.Context, p *process, name string) {
	b.saveProfile(ctx, p, "heap", name+".heap")
}

func (b *bench) saveProfile(ctx context.Context, p *process, path, name string) {
	if b.o.profile != "" {
		check(os.MkdirAll(b.o.profile, 0o755))
		check(os.WriteFile(filepath.Join(b.o.profile, name+".pprof"), must(p.Get(ctx, "/debug/pprof/"+path, nil)), 0o644))
	}
}

// status holds the fields of /v1/status that the benchmark needs.
type status struct {
	Health struct {
		Ready    bool `json:"ready"`
		Degraded int  `json:"degraded_parts"`
	} `json:"health"`
	Budget struct {
		Used    int64 `json:"used_bytes"`
		Process int64 `json:"process_bytes"` // the documented limit of resident memory
	} `json:"budget"`
	Partitions []partitionStatus `json:"partitions"`
}

type partitionStatus struct {
	Partition  int32  `json:"partition"`
	Position   int64  `json:"position"` // the next offset to be read
	Pending    int    `json:"pending"`
	Far        int    `json:"far"`
	Bytes      int    `json:"bytes"`
	Index      int    `json:"index_bytes"` // included in Bytes
	Progress   string `json:"progress"`
	Rebuilding bool   `json:"rebuilding"`
	// Limited counts, by target, the due records that wait for a pause or a rate limit.
	Limited map[string]int `json:"limited"`
}

func (s status) pending() int {
	return sum(per(s.Partitions, func(p partitionStatus) int { return p.Pending }))
}

// far counts the pending records that have no payload in memory.
func (s status) far() int {
	return sum(per(s.Partitions, func(p partitionStatus) int { return p.Far }))
}

// payload returns the bytes of the payloads in memory.
func (s status) payload() int {
	return sum(per(s.Partitions, func(p partitionStatus) int { return p.Bytes - p.Index }))
}

// limited counts the due records that wait for a target's pause or rate limit.
func (s status) limited(target string) int {
	return sum(per(s.Partitions, func(p partitionStatus) int { return p.Limited[target] }))
}

// rebuilt reports whether the scheduler has read all partitions to their ends, and has n records pending.
func (s status) rebuilt(n int) bool {
	return len(s.Partitions) == partitions && s.pending() == n && !slices.ContainsFunc(s.Partitions, func(p partitionStatus) bool { return p.Rebuilding })
}

// exact reports whether the process has partitions, and all of them store their progress as exact offsets in the progress topic.
func (s status) exact() bool {
	return len(s.Partitions) > 0 && !slices.ContainsFunc(s.Partitions, func(p partitionStatus) bool { return p.Progress != "exact" })
}
