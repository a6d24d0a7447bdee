package diskcache

import (
	"errors"
	"io"
	"os"
)

// File is the cache's storage. Its methods are called concurrently, also after Close.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Discard returns a range's space to the file system, if that can take it.
	Discard(at, length int64)
}

type unlinkedFile struct{ *os.File }

// OpenUnlinked makes a file in dir and removes its name, so that its space returns however the process ends.
func OpenUnlinked(dir string) (File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(dir, "payloads-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return unlinkedFile{f}, nil
}

// openFile returns the cache's file. The caller must have allocated pages, which keep the file open.
func (c *Cache) openFile() (File, error) {
	c.mu.Lock()
	f := c.file
	c.mu.Unlock()
	if f != nil {
		return f, nil
	}
	spare, err := c.cfg.Open(c.cfg.Dir)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	if c.file == nil { // The other filler may have been faster.
		c.file = spare
		spare = nil
	}
	f = c.file
	c.mu.Unlock()
	closeFile(spare)
	return f, nil
}

func closeFile(f File) {
	if f != nil {
		_ = f.Close() // Nothing in it is needed.
	}
}
