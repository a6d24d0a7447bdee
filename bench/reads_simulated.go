package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// importBatch is how many records of 1 kB an import writes in one batch.
const importBatch = 950

// simulateReads runs a workload of days under synctest, which only a test can do. It measures the working tree, not -bin.
func (b *bench) simulateReads(ctx context.Context, w readsRow) {
	workload := map[string]any{
		"Partitions": partitions, "Records": w.records, "BatchRecords": importBatch,
		"Span": w.span, "Budget": w.budget, "RoundTrip": w.roundTrip,
	}
	if w.cache {
		workload["CacheSize"] = w.cacheSize()
	}
	file := filepath.Join(b.dir, w.name()+".json")
	out, err := exec.CommandContext(ctx, "go", "test", "delay-scheduler/scheduler", "-vet=off", "-count=1", "-run", "^TestCountReads$",
		"-reads.workload", string(must(json.Marshal(workload))), "-reads.result", file).CombinedOutput()
	if err != nil {
		check(fmt.Errorf("run the simulation: %w: %s", err, out))
	}
	var r struct{ Fetched, Delivered, P99, Max, Peak float64 }
	check(json.Unmarshal(must(os.ReadFile(file)), &r))
	b.reportFetched(w, r.Fetched, r.Delivered)
	b.report.judge(goalScattered, valueFigure(w.title()+": p99 lateness", wholeMillis, r.P99).detail("max: %.0f ms", r.Max))
	b.report.add(quotientFigure(w.title()+": peak memory charged / budget", r.Peak/float64(w.budget)))
}
