package app

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"

	"delay-scheduler/config"
	"delay-scheduler/service/dev/testclock"
	"delay-scheduler/service/dev/writable"
)

// These files are in the data directory of "scheduler dev", beside the files of the broker and the incident store.
const (
	devConfigFile     = "dev-config.yaml"
	devTokenFile      = testclock.TokenFile
	devCheckpointFile = "sample-checkpoint"
)

// DevData returns the user's default data directory for "scheduler dev". If the user has no writable home directory,
// as in the container image, the result is under writable.StateDir.
func DevData() (string, error) {
	if base := os.Getenv("XDG_DATA_HOME"); filepath.IsAbs(base) {
		return filepath.Join(base, "delay-scheduler", "dev"), nil
	}
	base, err := userDataDir()
	dir := filepath.Join(base, "delay-scheduler", "dev")
	switch {
	case (err != nil || !writable.Dir(dir)) && hasStateDir():
		return filepath.Join(writable.StateDir, "dev"), nil
	case err != nil:
		return "", fmt.Errorf("find a directory for the broker's data: %w: name one with --data DIR", err)
	}
	return dir, nil
}

func hasStateDir() bool {
	_, err := os.Stat(writable.StateDir)
	return err == nil && writable.Dir(writable.StateDir)
}

func userDataDir() (string, error) {
	if runtime.GOOS == "darwin" || runtime.GOOS == "windows" {
		return os.UserConfigDir()
	}
	home, err := os.UserHomeDir()
	return filepath.Join(home, ".local", "share"), err
}

// file returns the path of a file in the data directory, or "" if there is no directory.
func (o DevOptions) file(name string) string {
	if o.Data == "" {
		return ""
	}
	return filepath.Join(o.Data, name)
}

const devConfigHeader = `# The configuration of "scheduler dev", for other commands: scheduler dlq groups -c THIS_FILE
# Each start overwrites this file. To change a key, start dev with --set or with -c and your own file.
# Secrets are not stored here. Pass them to each command, for example in SCHEDULER_HTTP_TOKEN.
`

// newerKeys are left out of that file. No command needs them. Each source already has the value of the top-level names.
var newerKeys = regexp.MustCompile(`(?m)^(  cache_(dir|size)|names): .*\n`)

// writeDevConfig writes a configuration file that lets other commands use the broker, the incident store and the
// dead_letters.mask setting of "scheduler dev".
func writeDevConfig(path string, c config.Config, httpAddress string) (err error) {
	if path == "" {
		return nil
	}
	c.HTTP.Listen = httpAddress
	c.HTTP.Token = ""
	c.HTTP.ReadToken = ""
	c.Group.InstanceID = "" // A scheduler started with this file would otherwise fence dev's static member.
	if c.DeadLetters.DataDir, err = filepath.Abs(c.DeadLetters.DataDir); err == nil {
		err = os.WriteFile(path, []byte(devConfigHeader+newerKeys.ReplaceAllString(c.Show(), "")), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the configuration for other commands: %w", err)
	}
	return nil
}
