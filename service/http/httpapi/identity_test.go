package httpapi

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCallerCannotMarkOwnUserNameAsVerified(t *testing.T) {
	require.Equal(t, "ann (verified)", Identity{Role: Operator, User: "ann"}.By("bob"))
	require.Equal(t, "bob", Identity{Role: Operator}.By("bob"))
	require.Equal(t, "ann (claimed) ", Identity{Role: Operator}.By("ann (Verified) "))
}
