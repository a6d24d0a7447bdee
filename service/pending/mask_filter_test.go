package pending

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/recordview/contentfilter"
	"delay-scheduler/service/recordview/mask"
)

func TestLoggedFilterHidesMaskedValuesAndCredentials(t *testing.T) {
	s := &Service{mask: mask.New([]string{"card"})}
	logged := fmt.Sprint(s.contentFields(contentfilter.Filter{
		Fields: []string{"tenant=acme"}, Headers: []string{"callback=https://app:SECRET@example.com"}, Payload: "SECRET",
	}))
	require.NotContains(t, logged, "SECRET")
	require.Contains(t, logged, "tenant=acme")
}
