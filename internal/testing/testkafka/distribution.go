package testkafka

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"delay-scheduler/internal/testing/testproc"
)

// distribution is one version of Apache Kafka in the user's cache, ready to start. Its directory exists only if it
// is complete.
type distribution struct {
	version string
	dir     string
	jars    []string // relative to dir, sorted
}

// The paths within the cache directory of one Kafka version. They must be relative: the JVM's class data archive stores the class
// path, and the directory is renamed after the archive is built.
const (
	libsDir     = "libs"
	templateDir = "template" // a formatted data directory, which each node copies
	archiveFile = "classes.jsa"
	loggingFile = "log4j2.xml"
)

//go:embed log4j2.xml
var loggingConfig []byte

// mavenTimeout is the timeout of a download on a slow network. Each version has 54 MB and is downloaded once.
const mavenTimeout = 10 * time.Minute

// fetchDistribution returns a version of Kafka from the cache. For a missing version it downloads the jars with Maven, formats a
// data directory and builds a JVM class data archive. The last two steps take ten seconds once, and save three seconds of CPU at
// each start. Concurrent callers wait for one download.
func fetchDistribution(version string) (*distribution, error) {
	root, err := cacheDir()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(root, "kafka-"+version)
	lock, err := testproc.LockFile(dir+".lock", syscall.LOCK_EX)
	if err != nil {
		return nil, err
	}
	defer func() { _ = lock.Close() }() // Closing is what unlocks; nothing was written.
	if _, err := os.Stat(dir); err == nil {
		return openDistribution(version, dir)
	}
	return buildDistribution(version, dir)
}

func cacheDir() (string, error) {
	root, err := os.UserCacheDir()
	if err != nil {
		root = os.TempDir()
	}
	root = filepath.Join(root, "delay-scheduler")
	if err := os.MkdirAll(root, 0o755); err != nil {
		return "", fmt.Errorf("make the cache of brokers: %w", err)
	}
	return root, nil
}

func cached(version string) bool {
	root, err := cacheDir()
	if err != nil {
		return false
	}
	_, err = os.Stat(filepath.Join(root, "kafka-"+version))
	return err == nil
}

func openDistribution(version, dir string) (*distribution, error) {
	paths, err := filepath.Glob(filepath.Join(dir, libsDir, "*.jar"))
	if err != nil {
		return nil, fmt.Errorf("list the jars of Kafka %s: %w", version, err)
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("no jars in %s: remove that directory, and it is fetched again", dir)
	}
	d := &distribution{version: version, dir: dir}
	for _, path := range paths {
		d.jars = append(d.jars, filepath.Join(libsDir, filepath.Base(path)))
	}
	slices.Sort(d.jars)
	return d, d.configureLogging()
}

func (d *distribution) configureLogging() error {
	file := filepath.Join(d.dir, loggingFile)
	if there, err := os.ReadFile(file); err == nil && bytes.Equal(there, loggingConfig) {
		return nil
	}
	if err := os.WriteFile(file, loggingConfig, 0o644); err != nil {
		return fmt.Errorf("write the logging configuration: %w", err)
	}
	return nil
}

// buildDistribution fills a temporary directory and renames it at the end, so that an interrupted build does not
// look complete.
func buildDistribution(version, dir string) (d *distribution, err error) {
	tmp := dir + ".partial" // The caller holds the lock, so no other process uses this name.
	if err := os.RemoveAll(tmp); err != nil {
		return nil, fmt.Errorf("clear %s: %w", tmp, err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(tmp))
		}
	}()
	if err := os.MkdirAll(tmp, 0o755); err != nil {
		return nil, fmt.Errorf("make %s: %w", tmp, err)
	}
	if err := fetchJars(version, tmp); err != nil {
		return nil, err
	}
	if d, err = openDistribution(version, tmp); err != nil {
		return nil, err
	}
	if !usesZooKeeper(version) {
		if err := d.formatTemplate(); err != nil {
			return nil, err
		}
	}
	if err := d.archiveClasses(); err != nil {
		return nil, err
	}
	if err := os.Rename(tmp, dir); err != nil {
		return nil, fmt.Errorf("keep Kafka %s: %w", version, err)
	}
	d.dir = dir
	return d, nil
}

// pom is the Maven project that lists the broker, its command line tools, and a logging backend that logs at INFO.
const pom = `<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>delay-scheduler</groupId>
  <artifactId>test-broker</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>VERSION</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>VERSION</version></dependency>
    <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-slf4j-impl</artifactId><version>2.25.2</version></dependency>
  </dependencies>
</project>
`

func fetchJars(version, dir string) error {
	file := filepath.Join(dir, "pom.xml")
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(pom, "VERSION", version)), 0o644); err != nil {
		return fmt.Errorf("write the pom of Kafka %s: %w", version, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), mavenTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "mvn", "-q", "-B", "-f", file,
		"dependency:copy-dependencies", "-DoutputDirectory="+filepath.Join(dir, libsDir))
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("fetch Apache Kafka %s with Maven (it needs the network once): %w\n%s", version, err, output)
	}
	return nil
}
