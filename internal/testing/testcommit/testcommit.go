// Package testcommit makes the commits that tests store for a scheduler group. It keeps no state.
package testcommit

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
)

// limit is the brokers' default offset.metadata.max.bytes.
const limit = 4096

// Exact returns the tracker's commit. Its completed offsets must fit without the progress topic.
func Exact(t testing.TB, tracker *offset.Tracker) offset.Encoded {
	t.Helper()
	j := tracker.Journal()
	require.Nil(t, j.NextWrite(limit, 0, time.Hour), "the commit needs the progress topic")
	e, fits := j.Encode(limit, nil, 0)
	require.True(t, fits)
	return e
}

// Empty returns the metadata of a commit below which every record is complete, and above which none was read.
func Empty(o offset.Options) string {
	j := offset.New(o).Journal()
	j.NextWrite(limit, 0, time.Hour)
	e, _ := j.Encode(limit, nil, 0)
	return e.Metadata
}

// Predicted returns a commit that describes the tracker's completed records only by due time, as 1.1.0 does without the progress
// topic. Each of them must have been passed to Tracker.Due.
func Predicted(t testing.TB, tracker *offset.Tracker) offset.Encoded {
	t.Helper()
	e := Exact(t, tracker)
	e.Metadata = AsPredicted(t, e.Metadata)
	return e
}

// AsPredicted returns an exact commit's metadata with another nonce, which leaves only the fallback valid.
func AsPredicted(t testing.TB, metadata string) string {
	t.Helper()
	const prefixLength, nonceAt, sumLength = 4, 24, 4
	info, err := offset.Inspect(metadata)
	require.NoError(t, err)
	require.False(t, info.Progress != nil && info.Progress.RollbackHolds, "due times cannot describe the completed records")

	b, err := base64.RawURLEncoding.DecodeString(metadata[prefixLength:])
	require.NoError(t, err)
	b = b[:len(b)-sumLength]
	b[nonceAt+3] ^= 0x80
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
	return metadata[:prefixLength] + base64.RawURLEncoding.EncodeToString(b)
}
