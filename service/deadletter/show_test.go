package deadletter

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
)

func maskedDetail(i Incident, rec *delay.Record, patterns []string) DetailView {
	return detailView(context.Background(), recordview.Viewer{Mask: mask.New(patterns)}, i, rec)
}

func TestDetailViewKeepsNote(t *testing.T) {
	require.Equal(t, "n", maskedDetail(Incident{Note: "n"}, &delay.Record{}, []string{"card"}).Incident.Note)
}
