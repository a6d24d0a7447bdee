package credential

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"delay-scheduler/internal/base/textfile"
)

// maxFile limits the size of a credential file, far above any real one.
const maxFile = 4 << 20

// File is a credential parsed from one file, or from two that belong together, such as a certificate and its key.
type File[T any] struct {
	paths  []string
	parse  func(contents ...[]byte) (T, error)
	report func(error)

	mu      sync.Mutex // guards the fields below
	last    [][]byte   // the file contents that were parsed last
	invalid error      // the error from parsing last; cached, because decrypting a key store is too slow to repeat for every connection
	value   T
	lastErr string // the text of the last reported error, or ""
}

// Open reads and parses the credential files for the first time. A parse error names the last of the paths. File.Now
// rereads the files later. It calls report once for each new error, and with nil when the files are valid again.
func Open[T any](report func(error), parse func(...[]byte) (T, error), paths ...string) (*File[T], error) {
	f := &File[T]{paths: paths, parse: parse, report: report}
	contents, err := f.read()
	if err != nil {
		return nil, err
	}
	if f.value, err = parse(contents...); err != nil {
		return nil, fmt.Errorf("read %s: %w", paths[len(paths)-1], err)
	}
	f.last = contents
	return f, nil
}

// Now rereads the files and returns their current value. It returns the last good value while a file is
// unreadable, or while only one file of a pair, such as a certificate and its key, has been renewed.
func (f *File[T]) Now() T {
	f.mu.Lock()
	defer f.mu.Unlock()
	contents, err := f.read()
	if err == nil && !slices.EqualFunc(contents, f.last, bytes.Equal) {
		f.last = contents
		f.invalid = nil
		if value, err := f.parse(contents...); err == nil {
			f.value = value
		} else {
			f.invalid = fmt.Errorf("read %s: %w", f.paths[len(f.paths)-1], err)
		}
	}
	f.reportChange(cmp.Or(err, f.invalid))
	return f.value
}

// reportChange passes a reload's error (or nil) to the callback f.report, unless it repeats the previous one. The caller holds mu.
func (f *File[T]) reportChange(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	if text != f.lastErr && f.report != nil {
		f.report(err)
	}
	f.lastErr = text
}

func (f *File[T]) read() ([][]byte, error) {
	contents := make([][]byte, len(f.paths))
	for i, path := range f.paths {
		var err error
		if contents[i], err = readFile(path); err != nil {
			return nil, err
		}
	}
	return contents, nil
}

func readFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, cause(err))
	}
	defer func() { _ = file.Close() }()
	content, err := io.ReadAll(io.LimitReader(file, maxFile+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, cause(err))
	}
	if len(content) > maxFile {
		return nil, fmt.Errorf("read %s: the file is larger than 4 MiB: check the path", path)
	}
	// A bundle has the byte order mark of each file that it was joined from, and pem.Decode would skip that certificate.
	return bytes.ReplaceAll(textfile.Decode(content), []byte("\ufeff-----"), []byte("-----")), nil
}

// cause strips the path from a PathError, because the caller's error message already names the file.
func cause(err error) error {
	if path, ok := errors.AsType[*os.PathError](err); ok {
		return path.Err
	}
	return err
}
