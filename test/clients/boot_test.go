//go:build clients

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testproc"
)

// javaClients is built by maven.sh.
const javaClients = root + "/clients/java"

// The starters, by their directory in clients/java/spring.
const (
	boot3 = "boot3"
	boot4 = "boot4"
)

// bootProgram is a compiled Spring Boot application.
type bootProgram struct{ classpath, main string }

// buildBoot compiles source files against a starter, its version of Spring Boot, and Apache Avro.
func buildBoot(t *testing.T, starter, mainClass string, sources ...string) bootProgram {
	t.Helper()
	return buildBootWith(t, starter, nil, mainClass, sources...)
}

// buildBootWith adds entries to the class path.
func buildBootWith(t *testing.T, starter string, more []string, mainClass string, sources ...string) bootProgram {
	t.Helper()
	target := path(t, javaClients+"/spring/"+starter+"/target")
	jars, err := os.ReadFile(filepath.Join(target, "classpath.txt"))
	require.NoError(t, err, "run test/clients/maven.sh")
	dir := t.TempDir()
	classpath := strings.Join(append([]string{dir, filepath.Join(target, "classes"), strings.TrimSpace(string(jars))}, more...), ":")
	args := append([]string{"-J-XX:TieredStopAtLevel=1", "-proc:none", "-parameters", "-cp", classpath, "-d", dir}, sources...)
	output, err := exec.Command("javac", args...).CombinedOutput()
	require.NoError(t, err, "%s", output)
	return bootProgram{classpath, mainClass}
}

// run starts the program with properties of the form name=value. It is killed when the test ends.
func (p bootProgram) run(t *testing.T, properties ...string) *testproc.Process {
	t.Helper()
	return runBoot(t, []string{"-cp", p.classpath, p.main}, properties...)
}

func runBoot(t *testing.T, program []string, properties ...string) *testproc.Process {
	t.Helper()
	return testproc.Run(t, bootCommand(program, properties...))
}

func bootCommand(program []string, properties ...string) *exec.Cmd {
	args := append([]string{"-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}, program...)
	for _, property := range append(properties, "logging.level.org.apache.kafka=error", "spring.main.banner-mode=off") {
		args = append(args, "--"+property)
	}
	return exec.Command("java", args...)
}

// linesAfter returns the sorted lines that the processes have printed with a prefix, without that prefix.
func linesAfter(prefix string, processes ...*testproc.Process) (lines []string) {
	for _, p := range processes {
		for line := range strings.Lines(p.Output()) {
			if rest, ok := strings.CutPrefix(line, prefix); ok && strings.HasSuffix(rest, "\n") {
				lines = append(lines, strings.TrimSpace(rest))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// awaitOutput waits until the process has printed each text.
func awaitOutput(t *testing.T, p *testproc.Process, texts ...string) {
	t.Helper()
	for _, text := range texts {
		require.Eventually(t, func() bool { return strings.Contains(p.Output(), text) }, patience, 100*time.Millisecond, "no %q", text)
	}
}
