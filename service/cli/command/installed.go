package command

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"
)

// InstalledFile is the configuration's path in the container image, the Helm chart and the Debian package. Only tests change it.
var InstalledFile = "/etc/delay-scheduler/scheduler.yaml"

const (
	fileVariable    = "SCHEDULER_CONFIG"
	brokersVariable = "SCHEDULER_KAFKA_BROKERS"
)

// HasDefaultFile reports whether a command without -c would look at a configuration file.
func HasDefaultFile() bool { return os.Getenv(fileVariable) != "" || !missing(openInstalled()) }

func openInstalled() error {
	f, err := os.Open(InstalledFile)
	if err != nil {
		return err
	}
	return f.Close()
}

func missing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// findFile sets s.File to $SCHEDULER_CONFIG or to InstalledFile, unless -c or an earlier call has set it.
func (s *Config) findFile(overrides map[string]string) error {
	flags := s.command.Flags()
	if s.File != "" || flags.Changed("config") {
		return nil
	}
	s.File = os.Getenv(fileVariable)
	if s.File != "" {
		return nil
	}
	// If a flag names a broker or server, skip the system-wide configuration file: its credentials are meant for another address.
	if _, brokers := overrides["kafka.brokers"]; brokers || overrides["kafka.properties_file"] != "" || slices.ContainsFunc([]string{"server", "url"}, flags.Changed) {
		return nil
	}
	service := s.command.Name() == "run"
	byEnvironment := os.Getenv(brokersVariable) != ""
	if service && byEnvironment {
		return nil // Skip the system-wide file: it could change group.id, and a new group would deliver records again.
	}
	switch err := openInstalled(); {
	case missing(err):
	case err == nil:
		s.File = InstalledFile
		if !service && !s.Probe { // For a service, Serve logs which file is used.
			fmt.Fprintln(s.command.ErrOrStderr(), "note: using", s.File)
		}
	case byEnvironment || s.Probe:
		Warn(s.command, fmt.Sprintf("%s is not used: %v", InstalledFile, errors.Unwrap(err)))
	default:
		return Usagef(`read the installed configuration: %w: run the command as the service's user (sudo -u delay-scheduler), or pass -c FILE, or -c "" for no file`, err)
	}
	return nil
}
