package stage

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/mask"
)

func TestNewestErrorIsMasked(t *testing.T) {
	rec := delay.Record{Headers: []delay.Header{
		{Key: []byte(delay.HeaderLastErrorClass), Value: []byte("Refused")},
		{Key: []byte(delay.HeaderLastErrorMsg), Value: []byte("card=4242, password=hunter")},
	}}
	require.Equal(t, "Refused: card=4242, password=***hidden***", errorSummary(&rec, nil))
	require.Equal(t, "Refused: card=***, password=***hidden***", errorSummary(&rec, mask.New([]string{"card"})))
}
