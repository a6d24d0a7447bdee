package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLookupByNameFindsOnlyPendingRecords(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.addNamed("sent", "a", time.Second)
		w.topic.addNamed("cancelled", "a", time.Hour)
		w.topic.cancel("cancelled")
		pending := w.topic.addNamed("pending", "a", time.Hour)
		w.after(time.Minute)

		var names []KeyedName
		for _, name := range []string{"sent", "cancelled", "pending", "unknown"} {
			names = append(names, KeyedName{Key: w.topic.key(pending), Name: []byte(name)})
		}
		require.Equal(t, []int64{-1, -1, pending, -1}, w.s.Holders(t.Context(), "a-delay", 0, names))
		require.Equal(t, []int64{-1}, w.s.Holders(t.Context(), "a-delay", 0, []KeyedName{{Key: []byte("another"), Name: []byte("pending")}}))
		require.Nil(t, w.s.Holders(t.Context(), "a-delay", 9, names), "not assigned")
	})
}
