package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/cli/command"
)

// install writes a temporary file and makes it the system-wide configuration file. Tests that call it cannot be parallel.
func install(t *testing.T, text string) string {
	t.Helper()
	before := command.InstalledFile
	t.Cleanup(func() { command.InstalledFile = before })
	command.InstalledFile = configFile(t, text)
	return command.InstalledFile
}

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// installUnreadable makes the system-wide configuration file a symlink to itself, which not even root can read.
func installUnreadable(t *testing.T) string {
	t.Helper()
	path := install(t, "")
	require.NoError(t, os.Remove(path))
	require.NoError(t, os.Symlink(path, path))
	return path
}

func TestCommandsUseSystemConfigFileByDefault(t *testing.T) {
	path := install(t, "{kafka: {brokers: ['"+broker(t, "orders-delay")+"']}, group: {id: installed}, sources: [{topics: ['*-delay']}, {topics: ['*-retry'], retry: {}}]}")
	require.Equal(t, path+" is valid\n", scheduler(t, "config", "validate").Stdout)
	r := scheduler(t, "pending", "stats", "-o", "json")
	require.Zero(t, r.Code, r.Stderr)
	require.Contains(t, r.Stdout, `"installed"`)
	require.Equal(t, "note: using "+path+"\n", r.Stderr)

	r = scheduler(t, "topics", "create", "--topic", "carts", "--partitions", "1", "--replication", "1", "--yes")
	require.Equal(t, "note: using "+path+"\n", r.Stderr, "once, although the command loads the file again")

	service := start(t, "run", "--http-listen", "127.0.0.1:0")
	service.await(`"file":"` + path + `"`)
	require.NotContains(t, service.errOut.String(), "note:", "the log has only JSON")
}

func TestFlagsAndEnvironmentOverrideSystemConfigFile(t *testing.T) {
	install(t, "group: {id: installed}")
	byFlag, byVariable := configFile(t, "group: {id: flag}"), configFile(t, "group: {id: variable}")
	for name, c := range map[string]struct {
		variable, value string
		args            []string
		group           string
	}{
		"installed":         {group: "installed"},
		"key by variable":   {"SCHEDULER_GROUP_ID", "key", nil, "key"},
		"brokers variable":  {"SCHEDULER_KAFKA_BROKERS", "a:1", nil, "installed"},
		"file variable":     {"SCHEDULER_CONFIG", byVariable, []string{"--brokers", "a:1"}, "variable"},
		"flag":              {"SCHEDULER_CONFIG", byVariable, []string{"-c", byFlag}, "flag"},
		"empty flag":        {"SCHEDULER_CONFIG", byVariable, []string{"-c", ""}, "delay-scheduler"},
		"other brokers":     {args: []string{"--brokers", "a:1"}, group: "delay-scheduler"},
		"brokers by set":    {args: []string{"--set", "kafka.brokers=a:1"}, group: "delay-scheduler"},
		"properties by set": {args: []string{"--set", "kafka.properties_file=" + configFile(t, "bootstrap.servers=a:1")}, group: "delay-scheduler"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.variable != "" {
				t.Setenv(c.variable, c.value)
			}
			r := scheduler(t, append([]string{"config", "show"}, c.args...)...)
			require.Zero(t, r.Code, r.Stderr)
			require.Regexp(t, `\n  id: "?`+c.group+`"?\n`, r.Stdout)
			require.NotContains(t, r.Stderr, "warning")
		})
	}
}

func TestUnreadableSystemConfigFileIsNamedInErrorOrWarning(t *testing.T) {
	path := installUnreadable(t)
	r := scheduler(t, "config", "show")
	require.Equal(t, command.ExitUsage, r.Code)
	require.Contains(t, r.Stderr, path)
	require.Contains(t, r.Stderr, "sudo -u delay-scheduler")

	t.Setenv("SCHEDULER_KAFKA_BROKERS", broker(t, "orders-delay"))
	r = scheduler(t, "pending", "stats")
	require.Zero(t, r.Code, r.Stderr)
	require.Contains(t, r.Stderr, "warning: "+path)
}

func TestHealthCommandWorksIfSystemConfigFileIsUnreadable(t *testing.T) {
	installUnreadable(t)
	_, _, url := dev(t, t.TempDir())
	r := scheduler(t, "health", "--set", "http.listen="+url[len("http://"):])
	require.Zero(t, r.Code, r.Stderr)
}

func TestBrokerOrURLFlagSkipsSystemConfigFile(t *testing.T) {
	install(t, "unknown: key")
	d, brokers, url := dev(t, t.TempDir())
	require.Contains(t, d.out.String(), "explain -c ")
	for _, args := range [][]string{{"health", "--url", url}, {"offsets", "show", "--brokers", brokers}, {"dlq", "groups", "--server", url}} {
		require.NotContains(t, scheduler(t, args...).Stderr, command.InstalledFile, args)
	}

	t.Setenv("SCHEDULER_KAFKA_BROKERS", brokers)
	start(t, "run", "--http-listen", "127.0.0.1:0", "--group-id", "other", "--topic", "orders").await(`"http":"`)
}
