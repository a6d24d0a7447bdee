package admin

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/offset"
)

func TestDroppingOverdueHeldRecordsSparesThoseNotYetDue(t *testing.T) {
	now := time.UnixMilli(1_790_000_000_000)
	past, future := now.UnixMilli()-5000, now.UnixMilli()+5000
	for due, want := range map[int64]offset.Fate{0: offset.Released, past: offset.Released, time.Now().AddDate(10, 0, 0).UnixMilli(): offset.Released, offset.Everything: offset.Dropped} {
		hold := &offset.Hold{Below: 10, Due: due}
		decided := hold.Decide(newHeldPartition("a-delay", 0, hold).dropBefore(offset.Everything, now))
		require.Equal(t, offset.Dropped, decided.FateOfCopy(5, past))
		require.Equal(t, want, decided.FateOfCopy(5, future))
	}
}

func TestAuthorOfDecisionFitsMetadataLimit(t *testing.T) {
	decision := offset.Decision{Below: math.MaxInt64, Due: offset.Everything, Since: offset.Everything}.String()
	author := audit.Entry{Action: "accept", By: strings.Repeat("ä", audit.MaxText/2), Reason: strings.Repeat(`"`, audit.MaxText), At: time.Now()}
	for limit, wholeName := range map[int]bool{256: false, 1024: true, 4096: true} {
		metadata := authorMetadata(author, decision, limit)
		require.LessOrEqual(t, len(metadata), limit)
		stored, ok := audit.Parse([]byte(strings.TrimSuffix(metadata, " "+decision)))
		require.True(t, ok, metadata)
		require.Equal(t, wholeName, stored.By == author.By)
		require.Equal(t, limit < 4096, strings.HasSuffix(stored.Reason, "…"))
	}
}
