// Package testdisk is a disk in memory that fails on request. It works under synctest. One mutex guards a Disk and its files.
package testdisk

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
	"time"
)

// Fault is the state of a Disk.
type Fault string

// The faults.
const (
	Healthy  Fault = "healthy"
	Failing  Fault = "failing"  // every call returns an error
	Full     Fault = "full"     // writes stop half way
	Damaging Fault = "damaging" // reads and writes change a byte
	Dropping Fault = "dropping" // writes succeed without an effect
	Hanging  Fault = "hanging"  // calls wait for the next state
	Slow     Fault = "slow"     // calls take slowCall
)

const slowCall = 300 * time.Millisecond

// Stats counts bytes, except for Open.
type Stats struct {
	Read, Written, Discarded int64
	Longest                  int64 // the greatest length that a file has had
	Taken, MostTaken         int64 // the space that the files take now, and the most so far
	Open                     int   // files
}

// Disk makes files that share one Fault.
type Disk struct {
	mu      sync.Mutex
	fault   Fault
	changed chan struct{}
	stats   Stats
	last    *File

	usable, total int64
	noHoles       bool
}

// New returns a healthy disk.
func New() *Disk { return &Disk{fault: Healthy, changed: make(chan struct{})} }

// Set changes the fault, also for calls that wait.
func (d *Disk) Set(f Fault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f != d.fault {
		d.fault = f
		close(d.changed)
		d.changed = make(chan struct{})
	}
}

// SetRandom makes the disk healthy two times out of three, and otherwise sets any fault.
func (d *Disk) SetRandom(r *rand.Rand) {
	faults := []Fault{Failing, Full, Damaging, Dropping, Hanging, Slow}
	if i := r.IntN(3 * len(faults)); i < len(faults) {
		d.Set(faults[i])
	} else {
		d.Set(Healthy)
	}
}

// SetSpace sets what File.Space returns: the bytes that other programs leave, and the disk's size.
func (d *Disk) SetSpace(usable, total int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.usable = usable
	d.total = total
}

// RefuseHoles makes Discard fail, as on a file system without sparse files.
func (d *Disk) RefuseHoles() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.noHoles = true
}

// Stats returns the counts so far.
func (d *Disk) Stats() Stats {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stats
}

// Contents returns a copy of the file that was written last.
func (d *Disk) Contents() []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return append([]byte(nil), d.last.data...)
}

// begin waits as long as the fault says, and locks the disk.
func (d *Disk) begin() {
	d.mu.Lock()
	if d.fault != Hanging && d.fault != Slow {
		return
	}
	var done <-chan time.Time
	if d.fault == Slow {
		done = time.After(slowCall)
	}
	changed := d.changed
	d.mu.Unlock()
	select {
	case <-changed:
	case <-done:
	}
	d.mu.Lock()
}

// File is a file without a name.
type File struct {
	disk   *Disk
	data   []byte
	pages  map[int64]int64 // the length of each write that takes space, by position; writes do not overlap in part
	closed bool
}

// Open makes an empty file.
func (d *Disk) Open() (*File, error) {
	d.begin()
	defer d.mu.Unlock()
	if d.fault == Failing {
		return nil, syscall.EIO
	}
	d.stats.Open++
	return &File{disk: d, pages: map[int64]int64{}}, nil
}

// ReadAt implements io.ReaderAt.
func (f *File) ReadAt(p []byte, at int64) (int, error) {
	d := f.disk
	d.begin()
	defer d.mu.Unlock()
	switch {
	case d.fault == Failing:
		return 0, syscall.EIO
	case int(at)+len(p) > len(f.data):
		return 0, io.EOF
	}
	d.stats.Read += int64(copy(p, f.data[at:]))
	if d.fault == Damaging {
		p[len(p)/3]++
	}
	return len(p), nil
}

// WriteBack does nothing, because writes take effect at once.
func (*File) WriteBack() {}

// WriteAt implements io.WriterAt.
func (f *File) WriteAt(p []byte, at int64) (n int, err error) {
	d := f.disk
	d.begin()
	defer d.mu.Unlock()
	switch {
	case f.closed:
		return 0, os.ErrClosed
	case d.fault == Failing:
		return 0, syscall.EIO
	case d.fault == Dropping:
		return len(p), nil
	case d.fault == Full:
		p = p[:len(p)/2]
		err = syscall.ENOSPC
	}
	f.data = append(f.data, make([]byte, max(int(at)+len(p)-len(f.data), 0))...)
	n = copy(f.data[at:], p)
	if d.fault == Damaging {
		f.data[int(at)+n/2]++
	}
	d.last = f
	d.stats.Taken += int64(n) - f.pages[at]
	d.stats.MostTaken = max(d.stats.MostTaken, d.stats.Taken)
	f.pages[at] = int64(n)
	d.stats.Written += int64(n)
	d.stats.Longest = max(d.stats.Longest, int64(len(f.data)))
	return n, err
}

// Discard zeroes a range.
func (f *File) Discard(at, length int64) error {
	f.disk.begin()
	defer f.disk.mu.Unlock()
	if f.disk.noHoles {
		return errors.ErrUnsupported
	}
	end := int64(len(f.data))
	clear(f.data[min(at, end):min(at+length, end)])
	f.disk.stats.Discarded += length
	for end := at + length; at < end && f.pages[at] > 0; {
		n := f.pages[at]
		delete(f.pages, at)
		f.disk.stats.Taken -= n
		at += n
	}
	return nil
}

// Space returns the figures of SetSpace.
func (f *File) Space() (usable, total int64, err error) {
	d := f.disk
	d.begin()
	defer d.mu.Unlock()
	if d.fault == Failing {
		return 0, 0, syscall.EIO
	}
	return d.usable, d.total, nil
}

// Close deletes the file.
func (f *File) Close() error {
	f.disk.begin()
	defer f.disk.mu.Unlock()
	f.closed = true
	f.data = nil
	for _, n := range f.pages {
		f.disk.stats.Taken -= n
	}
	f.pages = nil
	f.disk.stats.Open--
	return nil
}
