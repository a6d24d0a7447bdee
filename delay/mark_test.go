package delay

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzMarkOfDelivered(f *testing.F) {
	f.Add([]byte("a-delay/0/7/1770000000000"))
	f.Add([]byte("//"))
	f.Fuzz(func(t *testing.T, id []byte) {
		rec := Record{Headers: []Header{{Key: []byte(HeaderDelayID), Value: id}}}
		source, _ := MarkOfDelivered(&rec)
		require.Equal(t, string(id[:len(source)]), string(source))
	})
}
