package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

func replayAll(t *testing.T, s *Store, id string, r deadletter.Request, edits ...deadletter.EditedRecord) {
	t.Helper()
	_, err := s.Begin(t.Context(), id, r, 3)
	require.NoError(t, err)
	require.NoError(t, s.Edited(t.Context(), id, logOf("orders-dlq", 0), edits))
	require.NoError(t, s.Sent(t.Context(), id, logOf("orders-dlq", 0), 100))
	_, err = s.End(t.Context(), id, 0, deadletter.ReplayDone, "")
	require.NoError(t, err)
}

func TestStoreKnowsWhichDeadLettersWereEdited(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		for at := range int64(6) {
			add(t, s, died("orders-dlq", at))
		}
		unlisted := editAt(5)
		unlisted.Differences = nil
		replayAll(t, s, "operator", deadletter.Request{Filter: atOffsets(0), Sealed: &deadletter.SealedEdit{Record: editAt(0)}})
		replayAll(t, s, "plain", deadletter.Request{Filter: atOffsets(1), Note: "# edit "})
		replayAll(t, s, "few", deadletter.Request{Filter: atOffsets(2, 3), Precheck: "./fix"}, editAt(3))
		replayAll(t, s, "many", deadletter.Request{Filter: atOffsets(4, 5), Precheck: "./fix"}, editAt(4), unlisted)

		got := map[int64]bool{}
		require.NoError(t, s.EditedBefore(t.Context(), func(log deadletter.Log, offset int64, certain bool) {
			require.Equal(t, logOf("orders-dlq", 0), log)
			got[offset] = certain
		}))

		require.Equal(t, map[int64]bool{0: true, 3: true, 4: true, 5: false}, got)
	})
}

func TestReplaysAreFoundByTheGroupsOfTheirDeadLetters(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		other := func(i *deadletter.Incident) { i.Class = "Other" }
		add(t, s, died("orders-dlq", 0), died("orders-dlq", 1, other), died("orders-dlq", 2, other), died("orders-dlq", 3))
		replayAll(t, s, "own", deadletter.Request{Filter: atOffsets(0)})
		replayAll(t, s, "other", deadletter.Request{Filter: atOffsets(1)})
		replayAll(t, s, "both", deadletter.Request{})
		groups, err := s.Groups(t.Context(), atOffsets(0), nil)
		require.NoError(t, err)

		found, err := s.ReplaysWith(t.Context(), groups[0].ID, []string{"own", "other", "both"})

		require.NoError(t, err)
		require.ElementsMatch(t, []string{"own", "both"}, found)
	})
}
