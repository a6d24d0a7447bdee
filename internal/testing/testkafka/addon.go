package testkafka

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testproc"
)

const addonPOM = `<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>delay-scheduler</groupId>
  <artifactId>test-addon</artifactId>
  <version>1</version>
  <dependencies>%s</dependencies>
</project>
`

// addon returns the class path of jars that only a few tests need. Maven fetches them
// into the cache once; without Java or Maven the test is skipped.
func addon(t testing.TB, name, version, dependencies string, mavenArgs ...string) string {
	t.Helper()
	if ok, why := startable(Version()); !ok {
		skip(t, why)
	}
	root, err := cacheDir()
	require.NoError(t, err)
	dir := filepath.Join(root, name+"-"+version)
	classpath := filepath.Join(dir, "*")
	lock, err := testproc.LockFile(dir+".lock", syscall.LOCK_EX)
	require.NoError(t, err)
	defer func() { _ = lock.Close() }() // Closing unlocks; nothing was written.
	if _, err := os.Stat(dir); err == nil {
		return classpath
	}
	if _, err := exec.LookPath("mvn"); err != nil {
		skip(t, "there is no Maven on this machine to fetch "+name+" with")
	}

	// Download to another directory and rename it, so that an interrupted download does not look complete.
	partial, file := dir+".partial", filepath.Join(t.TempDir(), "pom.xml")
	require.NoError(t, os.RemoveAll(partial))
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, addonPOM, dependencies), 0o644))
	ctx, cancel := context.WithTimeout(t.Context(), mavenTimeout)
	defer cancel()
	args := append([]string{"-q", "-B", "-f", file, "dependency:copy-dependencies", "-DoutputDirectory=" + partial}, mavenArgs...)
	output, err := exec.CommandContext(ctx, "mvn", args...).CombinedOutput()
	require.NoError(t, err, "fetch %s %s with Maven (it needs the network once):\n%s", name, version, output)
	require.NoError(t, os.Rename(partial, dir))
	return classpath
}

func dependency(group, artifact, version, classifier string) string {
	return fmt.Sprintf("<dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version><classifier>%s</classifier></dependency>",
		group, artifact, version, classifier)
}
