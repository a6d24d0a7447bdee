package fetch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func loanOf() (released *bool, _ *sharedData) {
	released = new(bool)
	k := &responseBuffer{body: make([]byte, 8), released: func() { *released = true }}
	k.refs.Store(1)
	return released, share(&partitionData{buffer: k})
}

func TestFetchBufferIsReusableOnlyAfterAllBatchesAreReleased(t *testing.T) {
	released, l := loanOf()
	var s decodePool
	first, second := l.batch(&s, new(decodeBuffer), nil), l.batch(&s, new(decodeBuffer), nil)
	l.release()
	second.GiveBack()
	require.False(t, *released, "the first page is in use")
	first.GiveBack()
	require.True(t, *released)
}

func TestReleasingBatchTwiceDoesNotFreeFetchBufferEarly(t *testing.T) {
	released, l := loanOf()
	var s decodePool
	b := l.batch(&s, new(decodeBuffer), nil)
	b.Release()
	b.Release()
	require.False(t, *released, "the stream is not done with it")
	l.release()
	require.True(t, *released)
}

func TestDecodeBufferIsClearedWhenReturnedToPool(t *testing.T) {
	used := new(decodeBuffer)
	headers := used.headers.alloc(3)
	headers[2].Key = []byte("k")
	used.records = append(used.records, delay.Record{Value: []byte("v"), Headers: headers})
	records, large := used.records, used.headers.alloc(slabHeaders+1)
	require.Len(t, large, slabHeaders+1)
	new(decodePool).put(used)
	require.Zero(t, records[0])
	require.Zero(t, headers[2])
	again := used.headers.alloc(2)
	require.Same(t, &headers[0], &again[0], "its memory is used again")
	require.Len(t, used.headers.chunks, 1)
}

func TestResetClearsEveryUsedHeader(t *testing.T) {
	var slab headerSlab
	for _, records := range []int{1, slabHeaders, 2} {
		for range records {
			headers := slab.alloc(3)
			headers[0].Key, headers[2].Key = []byte("first"), []byte("last")
		}
		slab.reset()
		for _, chunk := range slab.chunks {
			require.Equal(t, make([]delay.Header, slabHeaders), chunk)
		}
	}
}
