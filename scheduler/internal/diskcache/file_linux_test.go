package diskcache

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"delay-scheduler/delay"
)

// Pages that are not on the disk yet count against a container's limit, and cannot be dropped.
func TestUnwrittenPagesStayWithinTheCachesMemory(t *testing.T) {
	const memory = 1 << 20
	dir := t.TempDir()
	opened, err := OpenUnlinked(dir)
	require.NoError(t, err)
	defer opened.Close()
	var stat unix.Cachestat_t
	measure := func(fd int) error { return unix.Cachestat(uint(fd), &unix.CachestatRange{}, &stat, 0) }
	if err := opened.(unlinkedFile).control(measure); err != nil || inMemory(dir) {
		t.Skipf("needs a disk and Linux 6.5: %v", err)
	}
	c, err := New(Config{Dir: dir, Size: 64 << 20, Memory: memory}, zap.NewNop(), nil)
	require.NoError(t, err)
	defer c.Close()

	for range 16 {
		b := new(builder)
		s := &section{bytes: c.sizes.run}
		for at := range int64(200) {
			s.pending.add(at)
			b.add(s, &delay.Record{Offset: at, Value: make([]byte, 1000)}, at)
		}
		require.True(t, c.store(s, b))
		require.NoError(t, c.withOpenFile(measure))
		require.LessOrEqual(t, int(stat.Dirty+stat.Writeback)*os.Getpagesize(), memory)
	}
}

func (c *Cache) withOpenFile(call func(fd int) error) error {
	f, err := c.openFile()
	if err != nil {
		return err
	}
	return f.(unlinkedFile).control(call)
}
