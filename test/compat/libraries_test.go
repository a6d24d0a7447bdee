//go:build compat

package compat

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const japicmpVersion = "0.27.0"

// The test is not parallel, because the compiler would take the CPU from the other tests' Kafka clients.
func TestAPIOfJavaHasNoIncompatibleChange(t *testing.T) {
	japicmp := filepath.Join(toolsDir(t), "clients", "japicmp-"+japicmpVersion)
	_, err := output(current.dir, "test/clients/jars.sh", japicmp, "com.github.siom79.japicmp:japicmp:"+japicmpVersion)
	require.NoError(t, err, "install japicmp (it needs the network once)")

	// Both starters have the same sources, so the dependencies of one are enough.
	classpath := dependencies(t, "spring/boot3", "junit")

	release := needReleases(t, lastRelease)[0]
	args := []string{
		"-XX:TieredStopAtLevel=1", "-cp", filepath.Join(japicmp, "libs", "*"), "japicmp.JApiCmp",
		"--old", release.compileJava(t, classpath), "--old-classpath", classpath,
		"--new", current.compileJava(t, classpath), "--new-classpath", classpath,
		"--only-modified", "--error-on-binary-incompatibility", "--error-on-source-incompatibility",
	}
	if added := addedOptionalAttributes(t, release); len(added) > 0 {
		args = append(args, "--exclude", strings.Join(added, ";"))
	}
	_, err = output("", "java", args...)
	require.NoError(t, err, "since %s", release.name)
}

// dependencies returns a class path with the jars that the Maven modules need, each once.
func dependencies(t *testing.T, modules ...string) string {
	t.Helper()
	var jars []string
	for _, module := range modules {
		text, err := os.ReadFile(filepath.Join(current.dir, "clients/java", module, "target/compile-classpath.txt"))
		require.NoError(t, err, "run test/clients/maven.sh first")
		for _, jar := range filepath.SplitList(strings.TrimSpace(string(text))) {
			if !slices.Contains(jars, jar) {
				jars = append(jars, jar)
			}
		}
	}
	return strings.Join(jars, string(filepath.ListSeparator))
}

// addedOptionalAttributes lists the attributes with a default that the annotations have gained since a release.
// They break no caller, but japicmp takes them for new abstract methods.
func addedOptionalAttributes(t *testing.T, release version) []string {
	t.Helper()
	return append(addedTo(t, release, "spring", "ScheduledRetry"), addedTo(t, release, "junit", "DelaySchedulerTest")...)
}

func addedTo(t *testing.T, release version, module, annotation string) []string {
	t.Helper()
	source := fmt.Sprintf("clients/java/%[1]s/src/main/java/delayscheduler/%[1]s/%[2]s.java", module, annotation)
	prefix := fmt.Sprintf("delayscheduler.%s.%s#", module, annotation)
	released := submatches(`(\w+\(\))`, release.file(t, source), prefix)
	optional := submatches(`(\w+\(\)) default `, current.file(t, source), prefix)
	return slices.DeleteFunc(optional, func(attribute string) bool { return slices.Contains(released, attribute) })
}

// javaSources lists the source files of the header library, the starter and the JUnit kit, relative to the version's directory.
func (v version) javaSources(t *testing.T) (paths []string) {
	t.Helper()
	roots := []string{"clients/java/headers/src/main", "clients/java/spring/src/main", "clients/java/junit/src/main"}
	for _, root := range roots {
		require.NoError(t, fs.WalkDir(os.DirFS(v.dir), root, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".java") {
				paths = append(paths, path)
			}
			return err
		}))
	}
	return paths
}

// compileJava returns a jar with the version's Java libraries. Maven would take several times as long as javac.
func (v version) compileJava(t *testing.T, classpath string) string {
	t.Helper()
	classes := t.TempDir()
	args := []string{"-J-XX:TieredStopAtLevel=1", "-proc:none", "-encoding", "UTF-8", "-cp", classpath, "-d", classes}
	_, err := output(v.dir, "javac", append(args, v.javaSources(t)...)...)
	require.NoError(t, err)

	jar, err := os.Create(filepath.Join(t.TempDir(), v.name+".jar"))
	require.NoError(t, err)
	defer jar.Close()
	archive := zip.NewWriter(jar)
	require.NoError(t, archive.AddFS(os.DirFS(classes)))
	require.NoError(t, archive.Close())
	return jar.Name()
}

// A new component breaks users' record patterns, but japicmp accepts it if the old constructor stays.
func TestAPIKeepsComponentsOfJavaRecords(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		records := func(v version) (all []string) {
			for _, path := range v.javaSources(t) {
				source := strings.Join(strings.Fields(v.file(t, path)), " ")
				source = strings.ReplaceAll(source, "( ", "(")
				all = append(all, submatches(`(?:public|protected) (?:\w+ )*record (\w+[<(][^{]*\))`, source, filepath.Base(path)+": ")...)
			}
			return all
		}
		was := records(release)
		require.Subset(t, was, []string{
			"Failure.java: Failure(String type, String message, String stack, Instant time, Duration retryAfter)",
			"Step.java: Blocked(String subject, String reason)",
		}, "the sources were not parsed")
		requireKept(t, was, records(current))
	})
}

// The starter reads its properties by name and has no configuration metadata, so the names are compared in the source.
func TestAPIKeepsStarterPropertiesAndMavenArtifacts(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		modules := []string{"headers", "spring/boot3", "spring/boot4", "junit"}
		names := func(v version) (all []string) {
			for _, path := range v.javaSources(t) {
				all = append(all, submatches(`"((?:delay-scheduler|spring)\.[\w.-]+)"`, v.file(t, path), "property ")...)
			}
			for _, module := range modules {
				pom := v.file(t, "clients/java/"+module+"/pom.xml")
				all = append(all, submatches(`<parent>\s*<groupId>(.+?)<`, pom, "group ")...)
				all = append(all, submatches(`</parent>\s*<artifactId>(.+?)<`, pom, "artifact ")...)
			}
			return all
		}
		was := names(release)
		require.Subset(t, was, []string{"property delay-scheduler.republish", "group delayscheduler", "artifact delay-scheduler-headers"})
		requireKept(t, was, names(current))
	})
}

// The starter's meters and the test kits' variables are strings, which no comparison of signatures sees.
func TestAPIKeepsMetersAndVariablesOfLibraries(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		names := func(v version) (all []string) {
			const variable = `"(DELAY_SCHEDULER_\w+)"`
			for _, path := range v.javaSources(t) {
				source := v.file(t, path)
				all = append(all, submatches(variable, source, "Java ")...)
				all = append(all, submatches(`"(delay\.scheduler\.[\w.]+)"`, source, "meter ")...)
				for _, tags := range submatches(`(?:Tags\.of|tags\.and)\((.*?)\)`, source, "") {
					all = append(all, submatches(`"(\w+)"`, tags, "tag ")...)
				}
			}
			all = append(all, submatches(variable, v.file(t, "clients/python/src/delay_scheduler/testing/_scheduler.py"), "Python ")...)
			return append(all, submatches(variable, v.file(t, "schedulertest/scheduler.go"), "Go ")...)
		}
		was := names(release)
		require.Subset(t, was, []string{
			"meter delay.scheduler.listener.retries", "tag topic", "tag reason",
			"Java DELAY_SCHEDULER_IMAGE", "Python DELAY_SCHEDULER_IMAGE", "Go DELAY_SCHEDULER_IMAGE",
		}, "the sources were not parsed")
		requireKept(t, was, names(current))
	})
}

func TestAPIOfPythonHasNoIncompatibleChange(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		python := filepath.Join(current.dir, ".cache/clients/venv/bin/python")
		require.FileExists(t, python, "run test/clients/install.sh first")
		const sources = "clients/python/src"
		_, err := output("", python, "testdata/python_api.py", filepath.Join(release.dir, sources), filepath.Join(current.dir, sources))
		require.NoError(t, err)
	})
}
