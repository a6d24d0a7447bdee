package pendingcmd

import (
	"html"
	"net/http"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/schedulepages"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pending"
)

func TestSearchNamesSchedulesBesideMatchingRecords(t *testing.T) {
	f := newBilling(t, "")
	f.remind("4711")
	out := f.text("pending", "list", "--key", "4711")
	require.Regexp(t, `(?s)remind-4711.*Schedule 4711 in billing-schedule`, out)
	require.Contains(t, out, " schedules list -c '"+f.file+"' --key 4711\n")
	require.NotContains(t, f.text("pending", "list"), "Schedule 4711")
	require.NotContains(t, f.text("pending", "list", "--key", "4711", "-o", "csv"), "Schedule 4711")

	listing := parse[pending.Listing](t, f.request(http.MethodGet, "/pending?key=4711&schedules=true", nil))
	require.Len(t, listing.Records, 1)
	require.Equal(t, 1, listing.Schedules.Matched)
	require.Nil(t, parse[pending.Listing](t, f.request(http.MethodGet, "/pending?key=4711", nil)).Schedules)

	page := f.console.Partial("pending?key=4711").Text()
	require.Contains(t, page, "remind-4711")
	require.Contains(t, page, "1 schedule matches.")
}

func TestConsoleLoadsSchedulesApartAndLinksWithTheSameFilter(t *testing.T) {
	f := newBilling(t, "")
	f.remind("4711")
	schedules := webtest.Operator(t, schedulepages.Routes(f.service))
	link := regexp.MustCompile(`href="(schedules\?[^"]+)"`)
	f.console.Header.Set("HX-Target", "matching-schedules")
	for query, want := range map[string][]string{
		"key=34373131&hex=1":          {"4711"},
		"header=tenant%3Dacme+%26+co": {"4711", "paused"},
		"field=customer%3Dpaused":     {"paused"},
		"payload=e&target=x,bill*":    {"4711", "ended", "paused"},
	} {
		region := f.console.Partial("pending?" + query)
		require.NotContains(t, region.Text(), "remind-4711")
		found := link.FindStringSubmatch(region.HTML)
		require.NotNil(t, found, query)
		var listed []string
		for _, name := range regexp.MustCompile(`href="schedule\?[^"]*name=([\w-]+)`).FindAllStringSubmatch(schedules.Get(html.UnescapeString(found[1])).HTML, -1) {
			listed = append(listed, name[1])
		}
		require.Equal(t, want, listed, query)
	}
	f.console.Header.Set("HX-Target", "results")
	records := f.console.Partial("pending?key=4711").Text()
	require.Contains(t, records, "remind-4711")
	require.NotContains(t, records, "schedule matches")
}

func TestSearchStopsCountingSchedulesAndSaysSo(t *testing.T) {
	f := newBilling(t, "")
	var many []*kgo.Record
	for i := range 1001 {
		many = append(many, &kgo.Record{Topic: "billing-schedule", Key: []byte(strconv.Itoa(i)), Value: []byte("many"), Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte("billing")}, {Key: "schedule-every", Value: []byte("1h")},
		}})
	}
	testkafka.Produce(t, f.broker, many...)
	require.Contains(t, f.text("pending", "list", "--payload", "many"), "more schedules match: the search stopped at 1,000")
}
