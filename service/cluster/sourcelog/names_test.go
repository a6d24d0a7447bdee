package sourcelog

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestCancelByNameMatchesReferenceModel(t *testing.T) {
	type use struct {
		name, key byte
		perKey    bool
	}
	nameOf := func(u use) Name { return newName([]byte{u.name}, []byte{u.key}, u.perKey) }
	r := rand.New(rand.NewPCG(testseed.Get(t), 65))
	var names Names
	pending := map[int64]use{}
	for at := range int64(2000) {
		u := use{byte(r.IntN(3)), byte(r.IntN(4)), r.IntN(2) == 0}
		var want, ended []int64
		maps.DeleteFunc(pending, func(offset int64, earlier use) bool {
			ends := earlier.name == u.name && (earlier.key == u.key || !earlier.perKey && !u.perKey)
			if ends {
				want = append(want, offset)
			}
			return ends
		})

		require.ElementsMatch(t, want, slices.Collect(names.Holders(nameOf(u))))
		names.End(nameOf(u), func(offset int64) { ended = append(ended, offset) })
		require.ElementsMatch(t, want, ended)

		if r.IntN(4) > 0 {
			names.Set(nameOf(u), at)
			pending[at] = u
		}
		require.Equal(t, len(pending), names.Len())
	}
}
