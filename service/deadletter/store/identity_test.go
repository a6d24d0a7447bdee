package store

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoreIDIsStableAndUniquePerDatabase(t *testing.T) {
	seen := map[string]bool{}
	for range 2 {
		each(t, func(t *testing.T, d testDB) {
			first, second := d.open(t), d.open(t)
			id, err := first.ID(t.Context())
			require.NoError(t, err)
			require.NotContains(t, seen, id)
			seen[id] = true
			add(t, first, died("a-dlq", 0))
			for _, s := range []*Store{first, second, d.open(t)} {
				again, err := s.ID(t.Context())
				require.NoError(t, err)
				require.Equal(t, id, again)
			}
		})
	}
}
