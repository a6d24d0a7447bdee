//go:build compat

package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"delay-scheduler/internal/testing/testkafka"
)

// toolsDir returns the cache of installed tools, which all checkouts share.
func toolsDir(t *testing.T) string {
	t.Helper()
	dir, err := os.UserCacheDir()
	require.NoError(t, err)
	return filepath.Join(dir, "delay-scheduler")
}

// Tests that run the Go compiler are not parallel: they would take the CPU from the other tests' Kafka clients.

func TestAPIKeepsGoConsumerMetrics(t *testing.T) {
	program, err := filepath.Abs("testdata/consumer_metrics.go")
	require.NoError(t, err)
	broker := testkafka.Fake(t)
	metrics := func(v version) []string {
		out, err := output(v.dir, "go", "run", program, broker.Addrs()[0])
		require.NoError(t, err)
		require.Contains(t, out, "retry_consumer_records_total")
		return strings.Split(regexp.MustCompile(`help: ".*?", `).ReplaceAllString(out, ""), "\n")
	}
	requireKept(t, metrics(needReleases(t, lastRelease)[0]), metrics(current))
}

var (
	commandList = regexp.MustCompile(`(?m)^[A-Z].*:\n((?:  [a-z-]+ +[A-Z].*\n)+)`)
	flagLine    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)(?: (\S+))?  (.*)`)
)

type flag struct{ command, short, long, kind string }

// flags lists the flags in the help of a command and its subcommands. Every command has at least --help.
func flags(t *testing.T, v version, command ...string) (all []flag) {
	_, usage, found := strings.Cut(v.run(t, slices.Concat(command, []string{"--help"})...), "\nUsage:\n")
	require.True(t, found, "no usage in the help of %v", command)
	for _, m := range flagLine.FindAllStringSubmatch(usage, -1) {
		all = append(all, flag{strings.Join(command, " "), m[1], m[2], m[3]})
		for _, alias := range submatches(`\(also (--[\w-]+)`, m[4], "") {
			all = append(all, flag{strings.Join(command, " "), "", alias, m[3]})
		}
	}
	for _, m := range commandList.FindAllStringSubmatch(usage, -1) {
		for line := range strings.Lines(m[1]) {
			all = append(all, flags(t, v, slices.Concat(command, strings.Fields(line)[:1])...)...)
		}
	}
	return all
}

// samples has values for each type of flag that a narrower type would refuse. No flag takes a negative number.
var samples = map[string][]string{
	"string": {"some text"}, "stringArray": {"a,b", "c"}, "strings": {"a,b", "c"}, "k=v": {"k=v", "k"}, "k=HEX": {"k=ff", "k=00"},
	"int": {"5000000000", "0x10"}, "int32": {"2000000000"}, "int16": {"30000"}, "float": {"0.25", "1e3"}, "duration": {"1h2m3.5s", "0"},
	"rate": {"0.25", "1e3", "30/m", "100/15m"},
}

// args uses the flag under one of its names.
func (f flag) args(t *testing.T, name string) (args []string) {
	if f.kind == "" {
		return []string{name}
	}
	require.Contains(t, samples, f.kind, "add a sample for %+v", f)
	for _, value := range samples[f.kind] {
		args = append(args, name+"="+value)
	}
	return args
}

// shape lists what parsing cannot prove: that a command exists, and which flags keep several values or take none.
func shape(flags []flag) (facts []string) {
	for _, f := range flags {
		if f.kind == "" || f.kind == "stringArray" || f.kind == "strings" {
			facts = append(facts, f.command+" "+f.long+" "+f.kind)
		}
	}
	return facts
}

// withdrawn reports whether f is a short spelling that no documented command line uses.
func (f flag) withdrawn() bool {
	kept := f.command == "topics export" && f.long == "--group" || f.command == "dlq replay" && f.long == "--max"
	return !kept && slices.Contains([]string{"--max", "--group", "--target-group"}, f.long)
}

func TestAPIKeepsCommandsAndFlags(t *testing.T) {
	t.Parallel()
	is := flags(t, current)
	_, err := output("", current.binary, "dlq", "list", "--help", "--limit=many")
	require.Error(t, err, "--help must not skip the parsing of other flags")
	for _, release := range needReleases(t, lastRelease) {
		t.Run(release.name, func(t *testing.T) {
			was := slices.DeleteFunc(flags(t, release), flag.withdrawn)
			require.Subset(t, was, []flag{
				{"run", "-c", "--config", "string"},
				{"dlq replay", "", "--dry-run", ""},
				{"dlq replay", "", "--max", "int"},
				{"dlq replays show", "", "--server", "string"},
				{"version", "-h", "--help", ""},
			}, "the help was not parsed")
			requireKept(t, shape(was), shape(is))
			args := map[string][]string{}
			for _, f := range was {
				args[f.command] = append(args[f.command], f.args(t, f.long)...)
				if f.short != "" {
					args[f.command] = append(args[f.command], f.args(t, f.short)...)
				}
			}
			for command, all := range args {
				current.run(t, slices.Concat(strings.Fields(command), []string{"--help"}, all)...) // It parses the flags and does nothing.
			}
		})
	}
}

// Users keep the file that a release printed.
func TestAPIKeepsConfigKeys(t *testing.T) { eachRelease(t, lastRelease, compareKeys) }

// exampleSources matches the sources that the default configuration has as a comment.
var exampleSources = regexp.MustCompile(`\nsources:(\n  #.*)+`)

func compareKeys(t *testing.T, release version) {
	defaults := exampleSources.ReplaceAllStringFunc(release.run(t, "config", "default"), func(example string) string {
		return strings.ReplaceAll(example, "\n  # ", "\n  ")
	})
	keys := fields("", decodeYAML(t, defaults))
	documented := func(v version) []string { return documentedKeys(v.configurationPage(t)) }
	// The default configuration has no rate limit, so add its keys here. The metrics test sets such a limit.
	requireKept(t, documented(release), append(keys, ".targets.limits[].topics", ".targets.limits[].rate"))

	file := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.WriteFile(file, []byte(defaults), 0o600))
	effective := func(v version) []string {
		v.run(t, "config", "validate", "-c", file)
		return contents("", decodeYAML(t, v.run(t, "config", "show", "-c", file)))
	}
	requireKept(t, effective(release), effective(current))

	// Compare the configuration reference pages. A test in package config checks that the page matches the code.
	variables := func(v version) []string { return documentedVariables(v.configurationPage(t)) }
	requireKept(t, variables(release), variables(current))
	requireKept(t, documented(release), documented(current))
}

// documentedKeys returns the keys of a configuration page, each after a dot. A key has a heading or a table row.
func documentedKeys(page string) []string {
	keys := submatches(`(?m)^### ([a-z]\S*)$`, page, ".")
	rows := submatches("(?m)^\\|(?:<a id=\\S+</a>)?`([a-z][^`]*)`\\|", page, ".")
	for _, key := range rows {
		name, isTLS := strings.CutPrefix(key, ".kafka.tls.")
		if isTLS && strings.Contains(page, "## schema_registry.tls\n\nHas the same keys as kafka.tls.") {
			keys = append(keys, ".schema_registry.tls."+name)
		}
	}
	return append(keys, rows...)
}

// documentedVariables returns the environment variables that a configuration page names, and those that follow from its keys.
func documentedVariables(page string) []string {
	variables := submatches(`(SCHEDULER_\w+)`, page, "")
	for _, key := range documentedKeys(page) {
		if !strings.Contains(key, "[]") {
			variables = append(variables, "SCHEDULER"+strings.ToUpper(strings.ReplaceAll(key, ".", "_")))
		}
	}
	return variables
}

// submatches returns the first group of every match, after a prefix.
func submatches(pattern, text, prefix string) (all []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, prefix+m[1])
	}
	return all
}

func decodeYAML(t *testing.T, text string) (doc map[string]any) {
	t.Helper()
	require.NoError(t, yaml.Unmarshal([]byte(text), &doc))
	return doc
}

// configurationPage returns the version's reference of configuration keys.
func (v version) configurationPage(t *testing.T) string {
	return v.file(t, "docs/reference/configuration.md")
}
