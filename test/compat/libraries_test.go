//go:build compat

package compat

import (
	"archive/zip"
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
	text, err := os.ReadFile(filepath.Join(current.dir, "clients/java/spring/boot3/target/classpath.txt"))
	require.NoError(t, err, "run test/clients/maven.sh first")
	classpath := strings.TrimSpace(string(text))

	is := current.compileJava(t, classpath)
	for _, release := range needReleases(t, since("0.3.0")) {
		args := []string{
			"-XX:TieredStopAtLevel=1", "-cp", filepath.Join(japicmp, "libs", "*"), "japicmp.JApiCmp",
			"--old", release.compileJava(t, classpath), "--old-classpath", classpath, "--new", is, "--new-classpath", classpath,
			"--only-modified", "--error-on-binary-incompatibility", "--error-on-source-incompatibility",
		}
		if added := addedOptionalAttributes(t, release); len(added) > 0 {
			args = append(args, "--exclude", strings.Join(added, ";"))
		}
		_, err := output("", "java", args...)
		require.NoError(t, err, "since %s", release.name)
	}
}

// addedOptionalAttributes lists the attributes with a default that @ScheduledRetry has gained since a release.
// They break no caller, but japicmp takes them for new abstract methods.
func addedOptionalAttributes(t *testing.T, release version) []string {
	t.Helper()
	const (
		source = "clients/java/spring/src/main/java/delayscheduler/spring/ScheduledRetry.java"
		prefix = "delayscheduler.spring.ScheduledRetry#"
	)
	released := submatches(`(\w+\(\))`, release.file(t, source), prefix)
	optional := submatches(`(\w+\(\)) default `, current.file(t, source), prefix)
	return slices.DeleteFunc(optional, func(attribute string) bool { return slices.Contains(released, attribute) })
}

// javaSources lists the source files of the header library and the starter, relative to the version's directory.
func (v version) javaSources(t *testing.T) (paths []string) {
	t.Helper()
	for _, root := range []string{"clients/java/headers/src/main", "clients/java/spring/src/main"} {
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

// The starter reads its properties by name and has no configuration metadata, so the names are compared in the source.
func TestAPIKeepsStarterPropertiesAndMavenArtifacts(t *testing.T) {
	eachRelease(t, since("0.3.0"), func(t *testing.T, release version) {
		names := func(v version) (all []string) {
			for _, path := range v.javaSources(t) {
				all = append(all, submatches(`"((?:delay-scheduler|spring)\.[\w.-]+)"`, v.file(t, path), "property ")...)
			}
			for _, module := range []string{"headers", "spring/boot3", "spring/boot4"} {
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

func TestAPIOfPythonHasNoIncompatibleChange(t *testing.T) {
	eachRelease(t, since("0.3.0"), func(t *testing.T, release version) {
		python := filepath.Join(current.dir, ".cache/clients/venv/bin/python")
		require.FileExists(t, python, "run test/clients/install.sh first")
		const sources = "clients/python/src"
		_, err := output("", python, "testdata/python_api.py", filepath.Join(release.dir, sources), filepath.Join(current.dir, sources))
		require.NoError(t, err)
	})
}
