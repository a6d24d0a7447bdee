package pendingservice

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/pending"
)

func TestHidingRecordDataKeepsCarriedAndRescheduledFlags(t *testing.T) {
	require.True(t, withhold(pending.Record{Carried: true}).Carried)
	require.True(t, withhold(pending.Record{Rescheduled: true}).Rescheduled)
}
