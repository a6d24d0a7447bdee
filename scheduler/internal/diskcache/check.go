package diskcache

import (
	"crypto/fips140"
	"errors"
	"fmt"
	"time"
)

// checkTimeout is how long a disk that hangs can delay the start.
const checkTimeout = 2 * time.Second

// Check returns why there can be no cache in a directory, or nil. It makes the directory.
func Check(dir string) error {
	if fips140.Enforced() {
		return errors.New("GODEBUG=fips140=only forbids its cipher")
	}
	answer := make(chan error, 1)
	go func() { answer <- checkDir(dir) }()
	select {
	case err := <-answer:
		return err
	case <-time.After(checkTimeout):
		return fmt.Errorf("the disk of %s did not answer within %v", dir, checkTimeout)
	}
}

func checkDir(dir string) error {
	f, err := OpenUnlinked(dir)
	if err != nil {
		return fmt.Errorf("%w: set memory.cache_dir to a directory that this process can write to", err)
	}
	closeFile(f)
	if inMemory(dir) {
		return fmt.Errorf("%s is a tmpfs, which counts against the memory limit: set memory.cache_dir to a directory on a disk", dir)
	}
	return nil
}
