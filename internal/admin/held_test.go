package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/offset"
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
