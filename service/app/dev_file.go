package app

import (
	"errors"
	"fmt"
	"os"

	"delay-scheduler/config"
)

// load applies dev's own settings and the flags to o.File, or to the defaults.
func (o DevOptions) load(settings map[string]string) (*config.Config, error) {
	switch {
	case o.File == nil:
		return config.Overridden(settings)
	case o.Sample:
		return nil, errors.New("--sample has its own sources, so it cannot be used with -c: remove one of them")
	case o.Carry:
		return nil, fmt.Errorf("--carry cannot be used with -c: set carry in the sources of %s", o.File.Path())
	case len(o.RetrySteps) > 0:
		return nil, fmt.Errorf("--retry-steps cannot be used with -c: set retry.steps in the sources of %s", o.File.Path())
	case sameFile(o.File.Path(), o.file(devConfigFile)):
		return nil, fmt.Errorf("dev would overwrite %s at its start: rename the file, or choose another directory with --data DIR", o.File.Path())
	}
	return o.File.Load(settings)
}

func sameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}
