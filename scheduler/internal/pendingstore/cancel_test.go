package pendingstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
)

func TestCancelIgnoresLaterRecordWithSameName(t *testing.T) {
	m := newModel(t, 1<<20)
	m.add("a", 1000, 10)
	name := Name{Name: []byte("n")}
	m.Name(name, 1)
	m.add("a", 1000, 10)
	require.Zero(t, m.CancelName(name, 1))
	require.Equal(t, Ended{Records: 1}, m.CancelName(name, 2))
}

func TestRecordCancelledDuringPrefetchIsSkipped(t *testing.T) {
	m := newModel(t, 1<<20)
	m.KeepPayloadsUntil(0)
	m.add("a", 1000, 10)
	m.add("a", 1000, 10)
	wanted, _ := m.Prefetch(nil, time.Minute)
	require.Len(t, wanted, 2)
	require.True(t, m.Cancel(0) && m.Cancel(1))
	m.Pop(1000)

	require.Equal(t, Skipped, m.Restore(wanted[0], &m.records[0], &m.requests[0], nil))
	m.Deleted(1)
	m.EndPass()
	m.finish()
	require.Empty(t, m.deleted)
	require.Empty(t, m.completed)
}

func TestCancelledRecordNeedsNoMemory(t *testing.T) {
	m := newModel(t, 64<<10)
	m.KeepPayloadsUntil(0)
	m.add("a", 250, 1<<20)
	m.add("a", 251, 1<<20)
	m.Pop(1000)
	require.True(t, m.Cancel(0) && m.Cancel(1))
	for at := range int64(2) {
		require.Equal(t, Skipped, m.Restore(bucket.Wanted{Offset: at}, &m.records[at], &m.requests[at], nil))
	}
	require.Zero(t, m.Refetching())
	require.Zero(t, m.entries)
	require.Empty(t, m.completed)
}
