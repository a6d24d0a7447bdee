package duechart

import (
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/figures"
	"delay-scheduler/service/console/web"
)

func TestChartBarLinksToItsRecords(t *testing.T) {
	f := figures.NewForecast(time.Date(2026, 1, 2, 10, 20, 30, 0, time.UTC))
	f.Hour.Counts[0], f.Hour.Counts[10], f.Hour.Later = 2, 5, 7
	v := New(f, "", url.Values{"range": {"nonsense"}, "target": {"orders"}})
	require.Equal(t, []int{7, 7}, []int{v.Total, v.Later})
	require.Equal(t, Tab{Label: "Hour", Link: "./?range=hour&target=orders", Current: true}, v.Tabs[1])
	require.Equal(t, "10:30 to 10:31 UTC", v.Chart.Bars[10].Label())
	require.True(t, v.Chart.Bars[10].HasTick)
	require.Contains(t, v.Chart.Bars[10].Tick(), ">10:30<")

	for i, want := range map[int][2]string{0: {"10:20:30", "10:21:00"}, 10: {"10:30:00", "10:31:00"}} {
		link, err := url.Parse(v.Chart.Bars[i].Link)
		require.NoError(t, err)
		require.Equal(t, "pending", link.Path)
		require.Equal(t, url.Values{
			"due_from": {"2026-01-02T" + want[0] + "Z"}, "due_before": {"2026-01-02T" + want[1] + "Z"}, "range": {"hour"}, "target": {"orders"},
		}, link.Query())
		bars := New(f, "pending", link.Query()).Chart.Bars
		require.Equal(t, i, slices.IndexFunc(bars, func(b web.Bar) bool { return b.Selected }))
	}
}
