package notation

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNumberKeysAreThoseOfJavasSerializers(t *testing.T) {
	for key, want := range map[string]string{
		"4711": "[0000000000001267 00001267]", "-2": "[fffffffffffffffe fffffffe]", "2147483648": "[0000000080000000]",
		"9223372036854775808": "[]", "47.11": "[]", "order-1": "[]", "": "[]",
	} {
		require.Equal(t, want, fmt.Sprintf("%x", NumberKeys([]byte(key))), key)
	}
}
