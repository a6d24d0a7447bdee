package sample

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
)

// readCheckpoint returns the time up to which sample traffic has been produced, or zero if there is no checkpoint file.
func readCheckpoint(path string) (time.Time, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return time.Time{}, nil
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("read the sample checkpoint: %w", err)
	}
	at, err := time.Parse(time.RFC3339Nano, strings.TrimSpace(string(text)))
	if err != nil {
		return time.Time{}, fmt.Errorf("read the sample checkpoint %s: %w: delete the file to produce the sample history again", path, err)
	}
	return at, nil
}

// writeCheckpoint atomically stores the time up to which sample traffic has been produced.
func writeCheckpoint(path string, at time.Time) error {
	if path == "" {
		return nil
	}
	err := os.WriteFile(path+".tmp", []byte(at.UTC().Format(time.RFC3339Nano)+"\n"), 0o600)
	if err == nil {
		err = os.Rename(path+".tmp", path)
	}
	if err != nil {
		return fmt.Errorf("write the sample checkpoint: %w", err)
	}
	return nil
}
