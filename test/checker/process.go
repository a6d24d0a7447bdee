package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testproc"
)

const stopWait = 40 * time.Second

// process is one scheduler instance, across its restarts.
type process struct {
	o        options
	run      string
	index    int
	listen   string
	revision int // the configuration's revision; each rolling restart raises it
	starts   int
	child    *testproc.Process
	usage    usage // resource usage across all restarts
}

func (p *process) start(bootstrap string) error {
	p.o.brokers = bootstrap
	var err error
	if p.listen, err = port.Free(); err != nil {
		return err
	}
	file, config := p.configFile(), p.config()
	if p.o.init {
		if config, err = p.initConfig(); err != nil {
			return err
		}
	}
	// A command may be reading the file, and would take an empty one for the defaults.
	if err := os.WriteFile(file+".new", []byte(config), 0o600); err != nil {
		return err
	}
	if err := os.Rename(file+".new", file); err != nil {
		return err
	}
	p.starts++
	cmd := exec.Command(p.o.bin, "run", "-c", file)
	if p.o.fault != "" {
		cmd.Env = append(os.Environ(), "SCHEDULER_FAULT="+p.o.fault)
	}
	child, err := testproc.Start(cmd, filepath.Join(p.o.dir, fmt.Sprintf("scheduler-%d.log", p.index)))
	if err != nil {
		return err
	}
	p.child = child
	return nil
}

func (p *process) configFile() string {
	return filepath.Join(p.o.dir, fmt.Sprintf("scheduler-%d.yaml", p.index))
}

func (p *process) config() string {
	var b strings.Builder
	fmt.Fprintf(&b, "kafka:\n  brokers: [%s]\n  metadata_refresh: 1s\n", strings.ReplaceAll(p.o.brokers, ",", ", "))
	fmt.Fprintf(&b, "group:\n  id: check-%s\n  session_timeout: %s\n", p.run, p.o.sessionTimeout)
	switch {
	case p.configured():
		fmt.Fprintf(&b, "  instance_id: check-%s-%d\n", p.run, p.index)
	case p.o.mixed && p.index%3 == 1:
		b.WriteString("  derive_instance_id: false\n")
	}
	if p.o.cluster {
		b.WriteString("  rebalance_timeout: 5s\n  rebalance_drain: 1s\n")
	}
	b.WriteString(p.forwardConfig())
	carry := ""
	if p.o.retention > 0 {
		carry = "    carry: true\n"
	}
	fmt.Fprintf(&b, "sources:\n  - topics: [\"check-%s-delay\"]\n%s", p.run, carry+latenessConfig(p.o.lateness))
	if p.o.retries > 0 {
		fmt.Fprintf(&b, "  - topics: [\"check-%s-retry\"]\n    retry: {max_attempts: %d}\n%s", p.run, 5+p.revision, carry+latenessConfig(p.o.retryLateness))
	}
	for i := range p.revision { // Each rolling restart adds a source topic to the configuration. Only the first added topic exists in Kafka.
		fmt.Fprintf(&b, "  - topics: [\"check-%[1]s-added%[2]d\"]\n    dead_letter_topic: check-%[1]s-dlq\n%[3]s", p.run, i, carry)
	}
	if keys := p.targetsConfig(); keys != "" {
		b.WriteString("targets:\n" + keys)
	}
	if p.o.delivery == exactlyOnce {
		// Use a short timeout: a frozen process's open transaction blocks the partition's next owner until it expires.
		b.WriteString("delivery: exactly-once\ntransaction:\n  timeout: 5s\n")
	}
	fmt.Fprintf(&b, "commit:\n  interval: %s\n", p.o.commitInterval)
	fmt.Fprintf(&b, "http:\n  listen: %q\n", p.listen)
	if p.o.extra != "" {
		fmt.Fprintln(&b, strings.ReplaceAll(p.o.extra, `\n`, "\n"))
	}
	return b.String()
}

// initConfig returns the file of `config init`, changed to allow the run's targets.
func (p *process) initConfig() (string, error) {
	stem := "check-" + p.run
	file, err := exec.Command(p.o.bin, "config", "init", "--brokers", p.o.brokers, "--topic", stem, "--group-id", stem).Output()
	if err != nil {
		return "", fmt.Errorf("run config init: %w", err)
	}
	before, after, found := strings.Cut(string(file), "  allow: [")
	if !found {
		return "", fmt.Errorf("config init printed no targets.allow: %s", file)
	}
	return fmt.Sprintf("%s%s  allow: [\"%s-*\", %s\nhttp: {listen: %q}\n", before, p.targetsConfig(), stem, after, p.listen), nil
}

func (p *process) targetsConfig() (keys string) {
	if p.o.backlog > 0 {
		keys += fmt.Sprintf("  limits: [{topics: [check-%s-t%d], rate: %d}]\n", p.run, p.o.limited(), p.o.limit())
	}
	if p.o.tenants > 0 {
		keys += "  tenant_header: " + tenantHeader + "\n"
	}
	return keys
}

func (p *process) forwardConfig() string {
	var keys string
	if p.o.cluster {
		keys += "  linger: 25ms\n" // Larger batches reduce the brokers' load.
	}
	if p.o.varied {
		keys += fmt.Sprintf("  compression: %s\n", codecs[(p.index+p.starts)%len(codecs)].name)
	}
	if keys == "" {
		return ""
	}
	return "forward:\n" + keys
}

func latenessConfig(lateness time.Duration) string {
	if lateness == 0 {
		return ""
	}
	return fmt.Sprintf("    max_lateness: %s\n", lateness)
}

// configured reports whether the process is configured with a group.instance_id, and so stays in the group when it stops.
func (p *process) configured() bool {
	if p.o.mixed {
		return p.index%3 == 2
	}
	return p.o.static
}

// end signals the process and waits for it. ok is false if it had already exited, or did not exit cleanly after
// SIGTERM.
func (p *process) end(sig syscall.Signal) (ok bool) {
	running := p.child.Running()
	err := p.child.Stop(sig, stopWait)
	if sig != syscall.SIGKILL {
		return running && err == nil
	}
	var exit *exec.ExitError
	return running && errors.As(err, &exit) && !exit.Exited()
}

const readyWait = 2 * time.Minute

func (p *process) ready(ctx context.Context) error {
	return p.child.AwaitReady(ctx, p.listen, readyWait)
}
