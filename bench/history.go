package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"delay-scheduler/internal/base/wait"
)

var (
	goalHistory = goal{must: 1.3}
	// goalHistoryPartition is a fifth of goalHistory.
	goalHistoryPartition = goal{must: 0.26, aim: 0.2}
	// goalHistoryMemory allows for the garbage collector's timing, by which the peaks of two runs of one command differ.
	goalHistoryMemory = goal{must: 1.1, aim: 1}
)

// searchCosts has the time in seconds and the peak memory in MiB of each run of a command.
type searchCosts struct{ seconds, peaks []float64 }

// history compares `scheduler history --key` with `scheduler pending list --key`. All records are pending, so both read the same offsets.
func (b *bench) history(ctx context.Context) {
	f := b.fixture(ctx)
	defer f.close()
	n := b.o.far
	config := filepath.Join(b.dir, "history.yaml")
	check(os.WriteFile(config, fmt.Appendf(nil,
		"kafka: {brokers: [\"%s\"]}\ngroup: {id: %s}\nsources: [{topics: [%[2]s], dead_letter_topic: %s}]\ndead_letters: {topics: [%[3]s]}\n",
		strings.Join(b.cluster.brokers, `", "`), f.source, f.topic(ctx, "dlq")), 0o600))
	b.say("history among %d records", n)
	b.fill(ctx, f.source, n, recipe{target: f.target, due: dueFar(), named: true}.make)
	ctx, cancel := context.WithTimeout(ctx, time.Duration(b.o.shortRuns())*timeoutFor(n))
	defer cancel()
	search := func(costs *searchCosts, key string, args ...string) {
		costs.measure(ctx, exec.CommandContext(ctx, b.o.bin, append(args, "--key", key, "-o", "json", "-c", config)...))
	}
	search(&searchCosts{}, string(appendKey(nil, 0)), "pending", "list") // The first read warms the broker up.
	var list, whole, partition searchCosts
	for range b.o.shortRuns() {
		key := string(appendKey(nil, rand.N(n)))
		search(&list, key, "pending", "list")
		search(&whole, key, "history")
		search(&partition, key, "history", "--key-partition-only")
	}
	among := " among " + short(n) + " / pending list --key"
	b.report.judge(goalHistory, ratioFigure("history --key: time"+among, seconds, whole.seconds, list.seconds))
	b.report.judge(goalHistoryMemory, ratioFigure("history --key: peak memory"+among, mebibytes, whole.peaks, list.peaks))
	b.report.judge(goalHistoryPartition, ratioFigure("history --key-partition-only: time"+among, seconds, partition.seconds, list.seconds))
}

// measure runs a search, which must find one pending record.
func (c *searchCosts) measure(ctx context.Context, cmd *exec.Cmd) {
	var out, stderr strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &stderr
	began := time.Now()
	check(cmd.Start())
	running, ended := context.WithCancel(ctx)
	peak := make(chan int64)
	go func() { peak <- watchPeak(running, cmd.Process.Pid) }()
	err := cmd.Wait()
	ended()
	c.seconds = append(c.seconds, time.Since(began).Seconds())
	c.peaks = append(c.peaks, float64(<-peak)/(1<<20))
	if err != nil {
		check(fmt.Errorf("%s: %w: %s", cmd, err, &stderr))
	}
	var answer struct {
		Records []struct{}
		Summary string
	}
	check(json.Unmarshal([]byte(out.String()), &answer))
	if len(answer.Records) != 1 && answer.Summary != "1 waiting" {
		check(fmt.Errorf("%s: want one pending record, got %s", cmd, &out))
	}
}

// watchPeak polls a process's peak memory, in bytes, until ctx ends. The peak that wait4 reports would include the parent's.
func watchPeak(ctx context.Context, pid int) (peak int64) {
	for more := true; more; more = wait.Sleep(ctx, fastPoll) {
		if u, err := usageOf(pid); err == nil {
			peak = u.peak
		}
	}
	return peak
}
