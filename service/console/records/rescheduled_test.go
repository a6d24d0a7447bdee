package records

import (
	"fmt"
	"testing"

	"delay-scheduler/config"
	"delay-scheduler/service/pending/pendingtest"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestResultSaysThatRecordsRescheduledAfterPreviewStillWait(t *testing.T) {
	for _, selection := range []string{"action=cancel&due_before=2h", "action=cancel&limit=11", "action=release"} {
		t.Run(selection, func(t *testing.T) {
			var records []*kgo.Record
			for i := range 12 {
				records = append(records, order("k", fmt.Sprint("close-", i)))
			}
			f := serve(t, records...)
			pendingtest.Own(t, f.broker, config.Default(), "orders-delay")
			preview := f.Partial("pending-change?matching=1&" + selection)
			require.Contains(t, f.confirm(f.Partial("pending-change?action=reschedule&matching=1&due=5h")).Text(), "12 records were rescheduled")

			result := f.confirm(preview)

			require.Contains(t, result.Text(), "12 records were rescheduled since the preview, and still wait to be sent")
			require.NotContains(t, result.Text(), "no longer pending")
			require.Contains(t, f.Partial(href(t, result, "List them with the others that wait")).Text(), "Cancel all (12)")
		})
	}
}
