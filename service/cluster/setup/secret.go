package setup

import (
	"fmt"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/auth/credential"
)

// Secret returns a function that yields the current value of a secret, or nil if none is configured.
// If file is set, the value is read from that file instead, and reloaded when the file changes.
func Secret(key string, secret config.Secret, file string, log *zap.Logger) (func() string, error) {
	switch {
	case file != "":
		watched, err := credential.OpenSecret(key, file, LogReload(log, key+"_file"))
		if err != nil {
			return nil, fmt.Errorf("%s_file: %w", key, err)
		}
		return watched.Now, nil
	case secret != "":
		return secret.Reveal, nil
	}
	return nil, nil
}

// LogReload returns a callback that logs when reloading a credential file fails or recovers.
func LogReload(log *zap.Logger, key string) func(error) {
	return func(err error) {
		if err != nil {
			log.Warn("cannot reload the file: keeping the previous value", zap.String("key", key), zap.Error(err))
			return
		}
		log.Info("the file can be used again", zap.String("key", key))
	}
}
