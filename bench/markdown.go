package main

import (
	_ "embed"
	"fmt"
	"strings"
)

// The parts of the page that do not depend on a run.
var (
	//go:embed terms.md
	terms string
	//go:embed notes.md
	notes string
)

// markdown is the report for docs/benchmarks.md.
func (r *report) markdown() string {
	var b, methods strings.Builder
	m := r.Machine
	fmt.Fprintf(&b, `# Benchmarks

%s generates this page from one run, bench/terms.md and bench/notes.md. To measure your own cluster, see [Load testing](load-testing.md).

| Setup | |
|---|---|
| machine | %d cores, %s, %s; load average before the run %s |
| software | Apache Kafka %s (one node), %s |
| commit | %s |
| date | %s |
| command | %s |
| records | %d, each with a %d-byte key, a %d-byte value and three headers, in %d partitions, unless a row says otherwise |

| Figure | Value | Requirement | Goal | Result |
|---|---|---|---|---|
`, "`make bench`", m.Cores, m.CPU, m.Memory, m.Load, m.Kafka, m.Go, m.Commit, m.Date, "`"+r.Command+"`", r.Records, keyBytes, valueBytes, partitions)
	for _, f := range r.ordered() {
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s |\n", f.Name, f.Text, f.Must, f.Aim, f.verdict())
		if method := f.Note + f.single() + "\n"; !strings.Contains(methods.String(), method) {
			fmt.Fprintf(&methods, "- **%s.** %s", f.Name, method)
		}
	}
	return fmt.Sprintf("%s\n%s\n\n%s\n## Method\n\n%s\n%s", &b, r.binding(), notes, terms, &methods)
}
