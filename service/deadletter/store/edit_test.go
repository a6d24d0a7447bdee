package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

func editAt(at int64) deadletter.EditedRecord {
	return deadletter.EditedRecord{
		Position:    delay.Position{Topic: "orders-dlq", Offset: at},
		Differences: []deadletter.Difference{{Field: "value.name", Change: "changed", Before: "a\x00'b", After: "é"}},
	}
}

func TestEditedPayloadIsDeletedWhenReplayIsDone(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, ctx := d.open(t), t.Context()
		add(t, s, died("orders-dlq", 0))
		sealed := &deadletter.SealedEdit{Record: editAt(0), Patch: []byte{0, 1, 0xff}}
		_, err := s.Begin(ctx, "r", deadletter.Request{By: "operator", Sealed: sealed}, 3)
		require.NoError(t, err)
		_, err = s.End(ctx, "r", 0, deadletter.ReplayStopped, "stopped")
		require.NoError(t, err)

		resumed, err := s.Resume(ctx, "r")
		require.NoError(t, err)
		require.Equal(t, sealed, resumed.Request.Sealed)
		require.Empty(t, resumed.Request.Precheck)

		require.NoError(t, s.Sent(ctx, "r", logOf("orders-dlq", 0), 1))
		_, err = s.End(ctx, "r", resumed.Resumes, deadletter.ReplayDone, "")
		require.NoError(t, err)
		done, err := s.Replay(ctx, "r")
		require.NoError(t, err)
		require.Nil(t, done.Request.Sealed.Patch)
		require.Equal(t, []deadletter.EditedRecord{editAt(0)}, done.Edits)
	})
}

func TestEditSavedTwiceRaisesCountOfEditedRecordsByOne(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, ctx := d.open(t), t.Context()
		add(t, s, died("orders-dlq", 0), died("orders-dlq", 1))
		_, err := s.Begin(ctx, "r", deadletter.Request{By: "operator", Precheck: "./fix"}, 3)
		require.NoError(t, err)
		edits := []deadletter.EditedRecord{editAt(0), editAt(1)}
		require.NoError(t, s.Edited(ctx, "r", logOf("orders-dlq", 0), edits[:1]))
		require.NoError(t, s.Edited(ctx, "r", logOf("orders-dlq", 0), edits))
		a, err := s.Replay(ctx, "r")
		require.NoError(t, err)
		require.EqualValues(t, 2, a.Edited)
		require.Equal(t, edits, a.Edits)
	})
}
