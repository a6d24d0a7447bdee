package contentfilter_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/recordview"
	. "delay-scheduler/service/recordview/contentfilter"
	"delay-scheduler/service/recordview/mask"
)

func TestSpacesAroundNamesAndValuesAreIgnored(t *testing.T) {
	plain := record(`{"customer":{"id":"c9"}}`, "tenant=acme")
	padded := record(`{"Name ":" Ada","blank":" "}`, "tenant = acme")
	check(t, recordview.Viewer{}, []example{
		{headers("tenant = acme"), plain, Match},
		{headers("tenant= acme"), plain, Match},
		{headers("tenant =acme"), plain, Match},
		{headers(" tenant\u00a0=\tacme\r"), plain, Match},
		{headers("tenant = other", "tenant=acme"), plain, Match},
		{headers("tenant = ac me"), plain, NoMatch},
		{fields("customer.id = c9 "), plain, Match},
		{fields("customer.id = c1", "customer.id=c9"), plain, Match},
		{headers("tenant = acme"), padded, Match},
		{headers("tenant=acme"), padded, NoMatch},
		{fields("Name = Ada", "blank= "), padded, Match},
		{fields("blank= "), record(`{"blank":""}`), NoMatch},
	})
	require.Len(t, ByName([]string{"tenant = a", "tenant=b"}), 1)
	require.ErrorContains(t, headers(" =a").Validate(), "empty name")

	v := recordview.Viewer{Mask: mask.New([]string{"card"})}
	for _, f := range []Filter{fields("card = 1"), headers(" card = 1")} {
		_, err := v.Matcher(f.Fields, f.Headers, "")
		require.ErrorContains(t, err, "dead_letters.mask hides it")
	}
}
