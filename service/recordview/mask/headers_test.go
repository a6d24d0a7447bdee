package mask_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/mask"
)

func TestErrorHidesMaskedValueThatContainsAnother(t *testing.T) {
	rec := &delay.Record{Headers: []delay.Header{
		{Key: []byte("card-prefix"), Value: []byte("411111")},
		{Key: []byte("card-number"), Value: []byte("4111112222333344")},
		{Key: []byte(delay.HeaderLastErrorMsg), Value: []byte("issuer 411111 declined 4111112222333344")},
	}}
	masked := mask.New([]string{"card-*"}).Errors(rec)
	require.Equal(t, "issuer *** declined ***", string(delay.Find(masked.Headers, delay.HeaderLastErrorMsg)))
}
