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
	// Discard returns a range's space to the file system. It fails if that has no sparse files.
	Discard(at, length int64) error
	// Space returns the bytes that the file takes plus those that are free, and the size of the file system, or 0 if it is unknown.
	Space() (usable, total int64, err error)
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

// withFile measures the disk and calls use with the cache's file. It reports a disk that fails or hangs.
func (c *Cache) withFile(use func(File) error) (ok bool) {
	c.addFileUsers(1)
	defer c.addFileUsers(-1)
	done := c.watchForHang()
	defer done()
	f, err := c.openFile()
	if err == nil {
		err = c.measure(f)
	}
	if err == nil {
		err = use(f)
	}
	if err != nil {
		c.failed(opWrite, err)
	}
	return err == nil
}

func (c *Cache) addFileUsers(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fileUsers += n
}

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
	if c.file == nil { // Another goroutine may have been faster.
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
