package holdpages

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/targets"
)

func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }

// fixture is a source on the embedded broker, without a scheduler. Its records were due 3, 2 and 1 hours ago, and in an hour.
type fixture struct {
	*pendingservice.Service

	t        *testing.T
	broker   *testkafka.FakeCluster
	config   *config.Config
	countErr error
}

func newFixture(t *testing.T) *fixture {
	b, c := testkafka.Fake(t), config.Default()
	c.Kafka.Brokers = b.Addrs()
	b.CreateTopic("orders-delay", 1, nil)
	for _, hours := range []time.Duration{-3, -2, -1, 1} {
		testkafka.Produce(t, b, &kgo.Record{Topic: "orders-delay", Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte("orders")}, {Key: "deliver-at", Value: []byte(time.Now().Add(hours * time.Hour).Format(time.RFC3339))},
		}})
	}
	f := &fixture{Service: pendingservice.New(c, zap.NewNop()), t: t, broker: b, config: c}
	t.Cleanup(func() { require.NoError(t, f.Close(context.Background())) })
	f.hold(time.Now().UnixMilli())
	return f
}

// hold commits a hold on the records that are due by the given time.
func (f *fixture) hold(due int64) {
	a, err := setup.Admin(f.config)
	require.NoError(f.t, err)
	defer a.Close()
	topics, err := inspect.SourceTopics(f.t.Context(), a, f.config, nil)
	require.NoError(f.t, err)
	tracker := offset.New(offset.Options{TopicID: topics[0].ID, Nonce: 1})
	tracker.SetHold(&offset.Hold{Below: 4, Due: due})
	e := testcommit.Exact(f.t, tracker)
	require.NoError(f.t, a.Commit(f.t.Context(), f.config.Group.ID, map[string]map[int32]connection.Committed{"orders-delay": {0: {Offset: e.Offset, Metadata: e.Metadata}}}))
}

func (f *fixture) CountHeld(ctx context.Context, c pendingservice.Caller, held []admin.HeldPartition, choice admin.Choice) (pendingservice.HeldCounts, error) {
	if f.countErr != nil {
		return nil, f.countErr
	}
	return f.Service.CountHeld(ctx, c, held, choice)
}

func (f *fixture) holds() *admin.Holds {
	holds, err := admin.ReadHolds(f.t.Context(), f.config, nil)
	require.NoError(f.t, err)
	return holds
}

func TestPreviewCountsHeldRecordsToSendAndDrop(t *testing.T) {
	f := newFixture(t)
	c := webtest.Operator(t, Routes(f))
	require.Contains(t, c.Partial("holds").Text(), "orders-delay/0 0 to 3 Until")
	for query, want := range map[string]string{
		"overdue=send":                       "Send 3 held records and drop 0? A record that was delivered before is delivered again.",
		"overdue=drop&topic=orders-delay":    "Send 0 held records and drop 3? A dropped record is neither sent nor dead-lettered",
		"overdue=since&since=90m":            "Send 1 held record and drop 2? Records due since",
		"overdue=send&topic=elsewhere-delay": "The holds cannot be read",
	} {
		require.Contains(t, c.Partial("holds-decide?"+query).Text(), want)
	}
	for query, want := range map[string]string{"overdue=since&since=soon": "the time ", "overdue=all": "choose whether", "topic=a+b": "is not a topic name"} {
		require.Contains(t, c.Get("holds-decide?"+query).Text(), want)
	}

	f.hold(time.Now().AddDate(10, 0, 0).UnixMilli())
	require.Contains(t, c.Partial("holds-decide?overdue=drop").Text(), "Send 1 held record and drop 3? Records that are not due yet are kept")
	f.countErr = errors.New("too slow")
	page := c.Partial("holds-decide?overdue=send")
	require.Contains(t, page.Text(), "1 partition are not counted, and are among 4 offsets. The cause: too slow")
	require.NotNil(t, page.Form(decideRoute))
	require.Empty(t, f.holds().Decisions)
}

func TestDecisionOnHeldRecordsIsKeptIfSavingWhoMadeItFails(t *testing.T) {
	f := newFixture(t)
	f.broker.ControlKey(int16(kmsg.OffsetCommit), func(r kmsg.Request) (kmsg.Response, error, bool) {
		f.broker.KeepControl()
		denied := r.ResponseKind().(*kmsg.OffsetCommitResponse)
		denied.Topics = []kmsg.OffsetCommitResponseTopic{{
			Topic: "orders-delay", Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: kerr.GroupAuthorizationFailed.Code}},
		}}
		return denied, nil, r.(*kmsg.OffsetCommitRequest).Group == "delay-scheduler-accepted-by"
	})
	require.ErrorIs(t, admin.Accept(t.Context(), f.config, f.holds().Held, admin.Choice{By: "ann"}), admin.ErrUnrecorded)
	require.Contains(t, webtest.Reader(t, Routes(f)).Partial("holds").Text(), "send all not applied yet – not known")
}

func TestInvalidOrOutdatedDecisionOnHeldRecordsIsRejected(t *testing.T) {
	f := newFixture(t)
	c := webtest.Operator(t, Routes(f))
	preview := c.Partial("holds-decide?overdue=drop")
	require.Contains(t, c.Submit(preview, decideRoute, url.Values{"reason": {strings.Repeat("x", 501)}}).Text(), "the reason has 501 bytes")
	require.Equal(t, http.StatusBadRequest, c.Submit(preview, decideRoute, url.Values{"drop_before": {""}}).Status)
	reader := webtest.Reader(t, Routes(f))
	require.Equal(t, http.StatusForbidden, reader.Submit(preview, decideRoute, nil).Status)
	require.Nil(t, reader.Partial("holds-decide?overdue=drop").Form(decideRoute))
	require.NotContains(t, reader.Partial("holds").HTML, decideRoute)
	f.hold(time.Now().Add(time.Minute).UnixMilli())
	require.Contains(t, c.Submit(preview, decideRoute, nil).Text(), "Nothing was changed")
	require.Empty(t, f.holds().Decisions)

	// Another operator decides first, and no scheduler has applied that yet.
	preview = c.Partial("holds-decide?overdue=drop")
	require.NoError(t, admin.Accept(t.Context(), f.config, f.holds().Held, admin.Choice{By: "ann", Reason: "<b>checked</b>"}))
	require.Contains(t, c.Submit(preview, decideRoute, nil).Text(), "Nothing was changed")
	require.Regexp(t, `send all not applied yet .* ann <b>checked</b>`, reader.Partial("holds").Text())
	require.Contains(t, c.Partial("holds-decide?overdue=drop").Text(), "This replaces an earlier decision")
	require.Regexp(t, `send all not applied yet – hidden –`, webtest.Stranger(t, Routes(f)).Partial("holds").Text())

	// A stored decision without a name is not taken for the earlier operator's.
	require.NoError(t, admin.Accept(t.Context(), f.config, f.holds().Held, admin.Choice{Since: offset.Everything}))
	require.Regexp(t, `drop all not applied yet – not known`, reader.Partial("holds").Text())
}

func TestPreviewNamesDroppedRecordsThatWaitedForPause(t *testing.T) {
	f := newFixture(t)
	f.broker.CreateTopic("orders", 1, nil)
	service, err := targets.NewService(f.config, zap.NewNop())
	require.NoError(t, err)
	defer service.Close()
	c := webtest.Operator(t, Routes(f))
	f.hold(offset.Everything)
	require.NotContains(t, c.Partial("holds-decide?overdue=drop").Text(), "Warning")

	_, err = service.Pause(t.Context(), targets.Request{Target: "orders"})
	require.NoError(t, err)
	require.Regexp(t, `drops \d records? for orders that fell due during its pause`, c.Partial("holds-decide?overdue=drop").Text())
	require.NotContains(t, c.Partial("holds-decide?overdue=send").Text(), "Warning")

	_, err = service.Resume(t.Context(), targets.Request{Target: "orders"})
	require.NoError(t, err)
	require.Contains(t, c.Partial("holds-decide?overdue=since&since=90m").Text(), "drops 2 records for orders that may have waited for its pause")
	require.Contains(t, c.Partial("holds-decide?overdue=since&since=90m").Text(), "Drop them, even if they were never sent")
}
