package inspect

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

func (h *history) commitListed() { h.commit(testcommit.Exact(h.t, h.tracker)) }

func TestCheckCountsPendingRecordsThatNewRulesRefuse(t *testing.T) {
	b := testkafka.Fake(t)
	deny := func(c *config.Config) { c.Targets.Deny = []string{"orders"} }
	few := []string{tomorrow, tooLong, "0", tomorrow}
	for name, c := range map[string]struct {
		delays    []string
		predicted bool
		change    func(*config.Config)
		want      string
	}{
		"unchanged": {delays: few, change: func(*config.Config) {}},
		"harmless":  {delays: few, change: func(c *config.Config) { c.Targets.Deny = []string{"secret"} }},
		"denied":    {delays: few, change: deny, want: `refuses 2 pending records, to be dead-lettered when due, such as \S+/0/0 .*targets.deny orders`},
		"predicted": {delays: few, predicted: true, change: deny, want: "refuses about 2 pending records, to be dead-lettered at the start"},
		"sampled": {
			delays: slices.Repeat([]string{tomorrow, "7200000"}, 4096), change: func(c *config.Config) { c.Sources[0].MaxDelay = 3 * time.Hour },
			want: "refuses about 4096 pending records, to be dead-lettered when due",
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t, b, c.delays...)
			if c.predicted {
				h.commit(testcommit.Predicted(t, h.tracker))
			} else {
				h.commitListed()
			}
			c.change(h.config)
			got := about(findingsOf(t, h.config), preflight.IDPendingRules, h.topic)
			if c.want == "" {
				require.Zero(t, got)
				return
			}
			require.Equal(t, preflight.Warn, got.Severity)
			require.Regexp(t, c.want, got.Found)
		})
	}
}

func TestCheckCountsPendingRecordsWhoseDueTimeChanges(t *testing.T) {
	h := newHistory(t, testkafka.Fake(t), "", "", tomorrow)
	h.config.Sources[0].Delay = 24 * time.Hour
	sources, err := setup.NewSources(h.config)
	require.NoError(t, err)
	h.tracker = offset.New(offset.Options{TopicID: h.tracker.Snapshot().TopicID, Fingerprint: sources.Of(h.topic).Fingerprint})
	for at := range int64(3) {
		h.tracker.Read(at, time.Now().Add(24*time.Hour).UnixMilli(), offset.LaneOf("orders"), true)
	}
	h.commitListed()
	for _, c := range []struct {
		delay time.Duration
		want  string
	}{
		{time.Hour, "may make 2 pending records due earlier or later"},
		{0, "refuses 2 pending records, to be dead-lettered at the start"},
		{time.Millisecond, "make 2 pending records due at once"},
	} {
		h.config.Sources[0].Delay = c.delay
		require.Contains(t, about(findingsOf(t, h.config), preflight.IDPendingRules, h.topic).Found, c.want)
	}
}

func TestLowerMaxDelayHidesNoPendingRecordFromRetentionCheck(t *testing.T) {
	h := newHistory(t, testkafka.Fake(t), tomorrow, "5184000000")
	h.commitListed()
	h.config.Sources[0].MaxDelay = 48 * time.Hour
	h.config.Sources[0].Carry = "false"
	require.Contains(t, about(findingsOf(t, h.config), preflight.IDPending, h.topic+"/0").Found, "1 pending record is at risk")
}

// appendCopy appends a copy of the first record with another due time.
func (h *history) appendCopy(b testkafka.Broker, due time.Time) {
	admin, err := setup.Admin(h.config)
	require.NoError(h.t, err)
	defer admin.Close()
	original, err := admin.ReadRecord(h.t.Context(), h.topic, 0, 0)
	require.NoError(h.t, err)
	out := delay.RescheduledCopyOf(&original, h.tracker.Snapshot().TopicID, due.UnixMilli())
	r := &kgo.Record{Topic: h.topic, Key: out.Key, Value: out.Value}
	for _, header := range out.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(header.Key), Value: header.Value})
	}
	testkafka.Produce(h.t, b, r)
}

func TestRecordThatWasBroughtForwardIsNotAtRiskWithoutCommit(t *testing.T) {
	b := testkafka.Fake(t)
	h := newHistory(t, b, "5184000000")
	h.appendCopy(b, time.Now().Add(time.Hour))
	require.Equal(t, preflight.Pass, about(findingsOf(t, h.config), preflight.IDPending, h.topic).Severity)
}

// A copy's checksum covers its value.
func TestOldestRecordIsWholeEvenIfRefused(t *testing.T) {
	b := testkafka.Fake(t)
	h := newHistory(t, b, tomorrow)
	h.config.Targets.Deny = []string{"orders"}
	headers := []kgo.RecordHeader{{Key: "target-topic", Value: []byte("orders")}, {Key: "delay-ms", Value: []byte(tomorrow)}}
	testkafka.Produce(t, b, &kgo.Record{Topic: h.topic, Value: []byte("payment"), Headers: headers})
	sources, err := setup.NewSources(h.config)
	require.NoError(t, err)
	admin, err := setup.Admin(h.config)
	require.NoError(t, err)
	defer admin.Close()
	var values []string
	why := EachOldest(t.Context(), admin, sources, map[string]map[int32]int64{h.topic: {0: 1}}, func(rec delay.Record) {
		values = append(values, string(rec.Value))
	})
	require.Empty(t, why)
	require.Equal(t, []string{"payment"}, values)
}

func TestSampleIsBoundedAndSpread(t *testing.T) {
	sample, total := spread(func(yield func(int64, int64) bool) { _ = yield(5, 7) && yield(1000, 1_000_998) }, 4)
	require.EqualValues(t, 1_000_000, total)
	require.Len(t, sample, 4*sampleRun)
	require.Equal(t, []int64{5, 6, 1000}, sample[:3])
	require.EqualValues(t, 750_998, sample[3*sampleRun])
}
