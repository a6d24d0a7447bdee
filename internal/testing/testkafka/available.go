package testkafka

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Available reports whether tests can use Apache Kafka, and if not, why.
func Available() (ok bool, why string) {
	if os.Getenv(EnvBrokers) != "" && !short() {
		return true, ""
	}
	return startable(Version())
}

// startable reports whether this machine can start a version of Apache Kafka, and if not, why.
func startable(version string) (ok bool, why string) {
	if _, err := exec.LookPath(javaPath()); err != nil {
		return false, "there is no Java on this machine to run Apache Kafka on"
	}
	if short() {
		return false, "-short uses no Apache Kafka: run make test-integration"
	}
	if cached(version) {
		return true, ""
	}
	if _, err := exec.LookPath("mvn"); err != nil {
		return false, fmt.Sprintf("there is no Maven on this machine to fetch Apache Kafka %s with", version)
	}
	return true, ""
}

// short is like testing.Short, but does not panic outside a test.
func short() bool {
	f := flag.Lookup("test.short")
	return f != nil && f.Value.String() == "true"
}

// Need returns the Apache Kafka broker that tests share. If this machine has no such broker, Need skips the test and adds its
// name to the run's report of skipped tests.
func Need(t testing.TB) *Cluster {
	t.Helper()
	if ok, why := Available(); !ok {
		skip(t, why)
	}
	return Shared(t)
}

// NeedLaunch skips the test if this machine cannot start Apache Kafka, and lists it in the run's report of skipped tests.
func NeedLaunch(t testing.TB) {
	t.Helper()
	needLaunch(t, Version())
}

func needLaunch(t testing.TB, version string) {
	t.Helper()
	if os.Getenv(EnvOnlyShared) != "" {
		t.Skip(EnvOnlyShared + " is set")
	}
	if ok, why := startable(version); !ok {
		skip(t, why)
	}
}

// skip is like Unproven. With EnvRequiredVersion, it fails the test instead.
func skip(t testing.TB, why string) {
	t.Helper()
	if want := os.Getenv(EnvRequiredVersion); want != "" {
		t.Fatalf("%s is %s, but %s", EnvRequiredVersion, want, why)
	}
	Unproven(t, why)
}

// Unproven skips the test and lists it in the file named by $TEST_UNPROVEN. That file is printed at the end of the test run.
func Unproven(t testing.TB, why string) {
	t.Helper()
	if file := os.Getenv(EnvUnproven); file != "" {
		if err := appendLine(file, t.Name()+": "+why); err != nil {
			t.Fatal(err)
		}
	}
	t.Skip("not proven here: " + why)
}

// appendLine appends a line to a file in one write, so that lines from concurrent test processes do not mix.
func appendLine(path, line string) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("note what was not proven: %w", err)
	}
	if _, err := file.WriteString(strings.ReplaceAll(line, "\n", " ") + "\n"); err != nil {
		_ = file.Close() // The write error is the one to report.
		return fmt.Errorf("note what was not proven: %w", err)
	}
	return file.Close()
}
