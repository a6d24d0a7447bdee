package schedulepages

import (
	"net/http"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pendingapi/pendingservice"
)

// subscription is the console with a monthly schedule "a", whose first run was too old for the runner.
type subscription struct {
	*webtest.Client

	t      *testing.T
	broker *testkafka.FakeCluster
	start  time.Time
}

func newSubscription(t *testing.T) *subscription {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("orders-schedule", 1, spec.TopicSettings())
	b.CreateTopic("orders-delay", 1, nil)
	c := config.Default()
	c.Kafka.Brokers, c.Schedules.Topics = b.Addrs(), []string{"*-schedule"}
	s := &subscription{webtest.Operator(t, Routes(pendingservice.New(c, zap.NewNop()))), t, b, time.Now().Add(-72 * time.Hour).UTC()}
	s.write("10")
	admin := testkafka.Admin(t, b)
	topics, err := admin.ListTopics(t.Context(), "orders-schedule")
	require.NoError(t, err)
	progress := spec.WrittenRuns{TopicID: offset.TopicID(topics["orders-schedule"].ID).String(), Time: time.Now().UnixMilli()}
	commit := kadm.Offsets{}
	commit.Add(kadm.Offset{Topic: "orders-schedule", At: 1, LeaderEpoch: -1, Metadata: progress.Encode()})
	require.NoError(t, admin.CommitAllOffsets(t.Context(), c.ScheduleGroup(), commit))
	return s
}

func (s *subscription) write(amount string) {
	testkafka.Produce(s.t, s.broker, &kgo.Record{Topic: "orders-schedule", Key: []byte("a"), Value: []byte(amount), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("orders")},
		{Key: "schedule-every", Value: []byte("1mo")},
		{Key: "schedule-zone", Value: []byte("UTC")},
		{Key: "schedule-start", Value: strconv.AppendInt(nil, s.start.UnixMilli(), 10)},
	}})
}

func TestPlannedRunIsSentAfterItsPreviewAndAgainOnlyWithATick(t *testing.T) {
	s := newSubscription(t)
	day := s.start.Format(time.DateOnly)
	submit := func(page webtest.Response, fields url.Values) webtest.Response {
		return s.Submit(page, "schedule-change", fields)
	}
	page := submit(s.Get("schedule-change?action=trigger&name=a"), url.Values{"for": {"<b>soon"}})
	require.Equal(t, http.StatusBadRequest, page.Status)
	require.Contains(t, page.Text(), `the time of the run is "<b>soon"`)
	require.NotContains(t, page.HTML, "<b>soon")

	run := "The run of " + s.start.Format("Mon 2006-01-02 15:04:05 MST")
	preview := submit(page, url.Values{"for": {day}})
	require.Contains(t, preview.Text(), run+" is sent now")
	require.Contains(t, s.Get("schedule?name=a").Text(), "Triggers None was found")
	done := submit(preview, url.Values{"for": {day}, "reason": {"<b>OPS-9"}})
	require.Contains(t, done.Text(), "a gets its run of "+day)
	require.Regexp(t, run+" ?, by on-call: <b>OPS-9", done.Text())
	require.Equal(t, http.StatusConflict, submit(preview, url.Values{"for": {day}, "force": {"1"}}).Status, "a second click")

	again := s.Get("schedule-change?action=trigger&name=a&for=" + day)
	require.Contains(t, again.Text(), `the source already has this run, at orders-delay/0/0, triggered by "on-call"`)
	require.Equal(t, http.StatusConflict, submit(again, url.Values{"for": {day}}).Status)
	require.Contains(t, submit(again, url.Values{"for": {day}, "force": {"1"}}).Text(), "a gets its run of")
	testkafka.ReadExactly(t, s.broker, "orders-delay", 2)
	testkafka.ReadExactly(t, s.broker, "orders-schedule", 1)
}

func TestTriggerAndDeleteAreRefusedIfTheScheduleChangedSinceTheirPreview(t *testing.T) {
	s := newSubscription(t)
	for action, done := range map[string]string{"trigger": "has one extra run", "delete": "is deleted"} {
		s.write("10")
		preview := s.Get("schedule-change?name=a&action=" + action)
		s.write("20")
		require.Equal(t, http.StatusConflict, s.Submit(preview, "schedule-change", nil).Status, action)

		preview = s.Get("schedule-change?name=a&action=" + action)
		s.write("20")
		require.Contains(t, s.Submit(preview, "schedule-change", nil).Text(), done)
	}
	testkafka.ReadExactly(t, s.broker, "orders-delay", 1)
}
