package main

import (
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the pages and the chart from results.json")

// published returns the benchmark results that are committed in results.json.
func published(t *testing.T) results {
	t.Helper()
	all, err := readResults("..")
	require.NoError(t, err)
	return all
}

// publishedCopy copies the committed benchmark results, their Markdown pages and their chart to a temporary directory.
func publishedCopy(t *testing.T) (root string) {
	t.Helper()
	root = t.TempDir()
	for _, path := range []string{resultsFile, pageFile, chartFile} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o700))
	}
	require.NoError(t, os.WriteFile(filepath.Join(root, readmeFile), []byte(readFile(t, "..", readmeFile)), 0o600))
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
	files, err := published(t).files("..")
	require.NoError(t, err)
	for path, want := range files {
		require.Equal(t, want, readFile(t, "..", path), "%s: edit its template in bench/testdata and run make generate", path)
	}
}

func TestPublishedFiguresFollowFromResults(t *testing.T) {
	for want, rates := range map[string][]float64{
		"about equal (ratio 1.10, 95% interval 0.90 to 1.40, 6 pairs)": {90, 100, 110, 120, 130, 140},
		"1.30 times as high (95% interval 1.10 to 1.60, 6 pairs)":      {110, 120, 130, 140, 150, 160},
	} {
		root := publishedCopy(t)
		r := reportOf("Monday")
		r.add(ratioFigure("burst: throughput / plain copy", perSecond, rates, slices.Repeat([]float64{100}, len(rates))))
		r.add(medianFigure("config init, burst: throughput", perSecond, []float64{123_000}))

		require.NoError(t, published(t).with(r).publish(root))

		require.Contains(t, readFile(t, root, readmeFile), "123,000 records/s")
		require.Contains(t, readFile(t, root, pageFile), want)
	}
}

func TestPagesNameReleaseOfTheFiguresThatTheyQuote(t *testing.T) {
	all := published(t)
	for i := range all {
		all[i].Machine.Release = "6.0.0"
	}
	remeasured := func(name string) results {
		r := &report{Machine: machine{Date: "Monday", Release: "7.0.0"}}
		r.add(all.figure(name))
		return all.with(r)
	}

	require.Contains(t, remeasured("config init, burst: throughput").render("headline.md"), "on release 6.0.0 or 7.0.0,")

	burst := remeasured("burst: throughput")
	require.Regexp(t, "\\| `burst` \\(6.0.0 or 7.0.0\\) \\|\n.*\\| `steady` \\(6.0.0\\) \\|\n", burst.render("benchmarks.md"))

	unquoted := remeasured("burst: CPU per record")
	require.NotContains(t, unquoted.render("headline.md")+unquoted.render("benchmarks.md")+unquoted.chart(), "7.0.0")

	require.Contains(t, remeasured("restart: time with 10 M pending / plain read").chart(), "scheduler 7.0.0")
}

// Each measurement can be repeated alone, so a sentence with two of them could join two runs.
func TestEachSentenceQuotesOneMeasurement(t *testing.T) {
	all := withRunsOfDefaults(t)
	figureOrEnd := regexp.MustCompile(`\{\{(?:value|ours|theirs|text|comparison) "([^"]+)"[^}]*\}\}|\. |\n`)
	for _, name := range []string{"headline.md", "benchmarks.md"} {
		var inSentence []string
		for _, match := range figureOrEnd.FindAllStringSubmatch(readFile(t, "testdata", name), -1) {
			if match[1] == "" {
				inSentence = nil
				continue
			}
			inSentence = append(inSentence, all.figure(match[1]).Measurement)
			require.Len(t, slices.Compact(slices.Clone(inSentence)), 1, "%s: the sentence with %q", name, match[1])
		}
	}
}

func TestPublishingFailsIfReadmeHasNoPlaceForFigures(t *testing.T) {
	root := publishedCopy(t)
	require.NoError(t, os.WriteFile(filepath.Join(root, readmeFile), []byte("# Title\n"), 0o600))

	require.ErrorContains(t, published(t).publish(root), "restore the two comments")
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

	page := published(t).with(r).render("benchmarks.md")

	require.NotContains(t, page, "x: early")
	require.Contains(t, page, "| x: lost | 2 | 0 | Not known |")
}
