package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the page and the chart from results.json")

// published returns the benchmark results that are committed in results.json.
func published(t *testing.T) results {
	t.Helper()
	all, err := readResults("..")
	require.NoError(t, err)
	return all
}

// publishedCopy copies the committed benchmark results, their Markdown page and their chart to a temporary directory.
func publishedCopy(t *testing.T) (root string) {
	t.Helper()
	root = t.TempDir()
	for _, path := range []string{resultsFile, pageFile, chartFile} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o700))
	}
	require.NoError(t, published(t).publish(root))
	return root
}

func readFile(t *testing.T, root, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	require.NoError(t, err)
	return string(text)
}

// reportOf returns the report of a run on a date, with figures of the given names.
func reportOf(date string, names ...string) *report {
	r := &report{Machine: machine{Date: date}}
	for _, name := range names {
		r.add(figure{Measurement: "burst", Name: name, Text: "value of " + date})
	}
	return r
}

func TestPublishedPageIsUpToDate(t *testing.T) {
	if *update {
		require.NoError(t, published(t).publish(".."))
	}
	files, err := published(t).files()
	require.NoError(t, err)
	for path, want := range files {
		require.Equal(t, want, readFile(t, "..", path), "%s: edit bench/testdata/benchmarks.md and run make generate", path)
	}
}

func TestReadmeHasCurrentFigures(t *testing.T) {
	all := published(t)
	value := func(name string) float64 { return all.figure(name).Value }
	ours := func(name string) float64 { return median(all.figure(name).Runs) }
	readme := readFile(t, "..", "README.md")
	for _, line := range []string{
		fmt.Sprintf("A burst of 1 million records is forwarded at %s records/s, %.2f times the speed of a plain topic copy.",
			thousands(value("burst: throughput")), value("burst: throughput / plain copy")),
		fmt.Sprintf("At 10,000 records/s, median lateness is %.2f ms and p99 is %.1f ms.",
			ours("steady 10 k/s: p50 lateness above plain appends"), ours("steady 10 k/s: p99 lateness / plain appends")),
		fmt.Sprintf("Exactly-once forwards a burst at %.2f times the default rate. At 10,000 records/s, 99%% of records are visible within %.0f ms.",
			value("exactly-once burst: throughput / at-least-once"), value("exactly-once 10 k/s: p99 until visible to a read_committed consumer")),
		fmt.Sprintf("A crash with an immediate restart makes records up to %.2f s late.", value("recovery: max lateness after SIGKILL and restart")),
		fmt.Sprintf("An idle process with 1,200 partitions takes %.1f%% of a core.", ours("partitions: idle CPU with 1200 partitions / commit 017c492")),
		fmt.Sprintf("With 10 million pending records, a process peaks at %.0f MiB, and a restart reloads them in %.1f s.",
			value("scattered: 10 M due over 500 s: peak RSS"), ours("restart: time with 10 M pending / plain read")),
		fmt.Sprintf("With those and 1 million dead letters, the console's overview answers in %.0f ms.", value("console: overview with 10 M pending")),
	} {
		require.Contains(t, readme, "- "+line+"\n", "put this line into README.md")
	}
}

func TestNewBenchmarkResultReplacesOldOneOfSameName(t *testing.T) {
	all := results{}.with(reportOf("Monday", "a", "a: b")).with(reportOf("Tuesday", "a"))
	require.Equal(t, results{*reportOf("Monday", "a: b"), *reportOf("Tuesday", "a")}, all)

	wednesday := reportOf("Wednesday", "a", "a: b")
	require.Equal(t, results{*wednesday}, all.with(wednesday), "a report goes with its last figure")
}

func TestRunOfOneBenchmarkKeepsOtherPublishedResults(t *testing.T) {
	root, r := publishedCopy(t), reportOf("Monday", "burst: new")

	require.NoError(t, output(r, options{write: true, only: []string{"burst"}}, root, io.Discard, false), "another measurement's failure does not discard these rows")

	all, err := readResults(root)
	require.NoError(t, err)
	require.Equal(t, append(published(t), *r), all)
	require.Contains(t, readFile(t, root, pageFile), "||new|value of Monday|||\n")
}

func TestOnlyFullBenchmarkRunReplacesAllPublishedResults(t *testing.T) {
	root, r := publishedCopy(t), reportOf("Monday")
	r.Figures = published(t).figures()
	before := readFile(t, root, resultsFile)

	require.NoError(t, output(r, options{write: true}, root, io.Discard, false))
	require.NoError(t, output(r, options{write: true, quick: true}, root, io.Discard, true))
	require.NoError(t, output(r, options{}, root, io.Discard, true))
	require.ErrorContains(t, output(reportOf("Monday", "a"), options{write: true}, root, io.Discard, true), "has no figure")
	require.Equal(t, before, readFile(t, root, resultsFile))

	require.NoError(t, output(r, options{write: true}, root, io.Discard, true))
	all, err := readResults(root)
	require.NoError(t, err)
	require.Equal(t, results{*r}, all)
}

func TestPublishingBenchmarkResultsFailsOutsideRepositoryRoot(t *testing.T) {
	err := output(example(), options{write: true, only: []string{"burst"}}, t.TempDir(), io.Discard, true)
	require.ErrorContains(t, err, "run this in the repository root")
}

func TestBenchmarkWithCustomRecordCountIsNotPublished(t *testing.T) {
	o, err := parse([]string{"-write", "-n", "5000"}, io.Discard)
	require.NoError(t, err)
	require.False(t, o.write)
}

func TestBenchmarkPageOmitsLostAndEarlyCountsOfZero(t *testing.T) {
	r := reportOf("Monday")
	r.zero("x: early", 0)
	r.zero("x: lost", 2)

	page := published(t).with(r).page()

	require.NotContains(t, page, "x: early")
	require.Contains(t, page, "|x: lost|2|0, **missed**||")
}
