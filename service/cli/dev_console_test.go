package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/deadletter"
)

func statusOf(t *testing.T, url string) int {
	t.Helper()
	resp, err := http.Get(url)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	return resp.StatusCode
}

func (b *background) loginToken() string {
	b.t.Helper()
	token, ok := strings.CutPrefix(b.field("login"), b.field("console")+"login#token=")
	require.True(b.t, ok, b.out.String())
	return token
}

// configFile returns the configuration path that dev printed.
func (b *background) configFile() string {
	b.t.Helper()
	m := regexp.MustCompile(`pending stats -c '?([^'\n]+)`).FindStringSubmatch(b.out.String())
	require.NotNil(b.t, m, b.out.String())
	return m[1]
}

func errorGroups(t *testing.T, file string) []deadletter.Group {
	t.Helper()
	return testcli.Parse[[]deadletter.Group](t, testcli.RequireOK(t, scheduler(t, "dlq", "groups", "--all", "-c", file, "-o", "json")))
}

func TestDevCommandKeepsLoginTokenAndDeadLettersOnRestart(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "my ${data}")
	d, brokers, url := dev(t, data)
	token, file := d.loginToken(), d.configFile()
	require.Equal(t, url+"/ui/", d.field("console"))
	require.Equal(t, http.StatusOK, statusOf(t, url+"/ui/login"))
	require.Equal(t, http.StatusOK, statusOf(t, url+"/metrics"), "the console's token does not close the API")
	if info, err := os.Stat(filepath.Join(data, "console-token")); runtime.GOOS != "windows" {
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode())
	}
	require.Empty(t, errorGroups(t, file))
	testcli.RequireOK(t, scheduler(t, "send", "--brokers", brokers, "--topic", "orders-delay", "--target", "orders", "--header", "delay-ms=soon", "--force", "x"))
	require.Eventually(t, func() bool { return len(errorGroups(t, file)) == 1 }, testTimeout, 50*time.Millisecond)
	testcli.RequireOK(t, scheduler(t, "dlq", "ack", string(errorGroups(t, file)[0].ID), "--note", "seen", "-c", file))
	require.Equal(t, command.ExitOK, d.stop(), d.errOut.String())

	d, _, url = dev(t, data)
	require.Equal(t, token, d.loginToken())
	served := testcli.Parse[[]deadletter.Group](t, testcli.RequireOK(t, scheduler(t, "dlq", "groups", "--server", url, "-o", "json")))
	require.Len(t, served, 1)
	require.EqualValues(t, "acknowledged", served[0].State)
	require.EqualValues(t, 1, served[0].Open)
	testcli.RequireOK(t, scheduler(t, "health", "--strict", "-c", file))
	require.Equal(t, command.ExitOK, d.stop(), d.errOut.String())

	require.NoError(t, os.RemoveAll(data))
	d, _, _ = dev(t, data)
	require.NotEqual(t, token, d.loginToken())
	require.Empty(t, errorGroups(t, file))
}

func TestDevNeitherPrintsNorStoresConfiguredHTTPToken(t *testing.T) {
	t.Parallel()
	const secret = "a-token-that-the-user-chose"
	data := t.TempDir()
	d, _, url := dev(t, data, "--set", "http.token="+secret, "--set", "console.prefix=/ops")

	require.Equal(t, url+"/ops/ui/", d.field("console"))
	require.Equal(t, http.StatusOK, statusOf(t, d.field("console")+"login"))
	require.NotContains(t, d.out.String(), "#token")
	stored, err := os.ReadFile(d.configFile())
	require.NoError(t, err)
	require.NotContains(t, d.out.String()+d.errOut.String()+string(stored), secret)
	require.NoFileExists(t, filepath.Join(data, "console-token"))
}

func TestDevCommandStartsNoConsoleOrDLQServiceIfDisabled(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	d, _, url := dev(t, data, "--set", "console.enabled=false", "--set", "dead_letters.enabled=false")

	require.NotContains(t, d.out.String(), "/ui/")
	require.NotContains(t, d.out.String(), "dlq groups")
	require.Equal(t, http.StatusNotFound, statusOf(t, url+"/v1/dead-letters/groups"))
	require.NoFileExists(t, filepath.Join(data, "dead-letters.db"))
}

func TestDevCommandStillDeliversIfDLQDatabaseIsCorrupt(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(data, "dead-letters.db"), []byte(strings.Repeat("not a database ", 100)), 0o600))
	_, brokers, url := dev(t, data)

	testcli.RequireOK(t, scheduler(t, "send", "--brokers", brokers, "--topic", "orders-delay", "--target", "orders", "--delay", "0s", "--wait", "x"))
	require.Eventually(t, func() bool {
		return strings.Contains(scheduler(t, "health", "--url", url).Stdout, deadletter.DegradedStore)
	}, testTimeout, 50*time.Millisecond)
}

func TestDevSampleUsesSeparateDataDir(t *testing.T) {
	home := t.TempDir()
	t.Setenv("XDG_DATA_HOME", home)
	run := func() *background {
		d := start(t, "dev", "--sample", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0")
		d.await("Ctrl-C stops it.")
		return d
	}
	d := run()
	file := d.configFile()
	require.Equal(t, filepath.Join(home, "delay-scheduler", "dev-sample"), d.field("data"))
	require.NoDirExists(t, filepath.Join(home, "delay-scheduler", "dev"))
	require.Eventually(t, func() bool { return len(errorGroups(t, file)) == 6 }, testTimeout, 100*time.Millisecond)
	testcli.RequireOK(t, scheduler(t, "health", "--strict", "-c", file))
	require.Regexp(t, `newsletter +\w+ +200/s`, testcli.RequireOK(t, scheduler(t, "targets", "list", "-c", file)).Stdout)
	require.Eventually(t, func() bool {
		return strings.Contains(scheduler(t, "targets", "list", "-c", file).Stdout, "newsletter/megamart  limited to 30/h")
	}, testTimeout, 100*time.Millisecond)
	shown := testcli.RequireOK(t, scheduler(t, "dlq", "show", "payments-dlq/0/0", "-c", file)).Stdout
	require.Contains(t, shown, "card_number")
	require.NotContains(t, shown, "4242424242424242")
	require.Contains(t, testcli.RequireOK(t, scheduler(t, "config", "show", "-c", file)).Stdout, "allow_edits: true")

	require.Equal(t, command.ExitOK, d.stop(), d.errOut.String())
	require.Empty(t, d.errOut.String())
	require.FileExists(t, filepath.Join(d.field("data"), "sample-checkpoint"))
}
