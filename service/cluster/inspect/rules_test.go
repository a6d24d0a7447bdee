package inspect

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testcommit"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// history is a source partition, with the offset.Tracker of a simulated scheduler that has read it.
type history struct {
	t       *testing.T
	broker  testkafka.Broker
	config  *config.Config
	topic   string
	tracker *offset.Tracker
}

// newHistory writes one record for each delay-ms value, where "" omits the header. The scheduler completes the
// records that are invalid or due within an hour. The source's default delay is a second.
func newHistory(t *testing.T, b testkafka.Broker, delays ...string) *history {
	h := &history{t: t, broker: b, config: settings(t, b.Addrs()...), topic: testkafka.UniqueName(t) + "-delay"}
	b.CreateTopic(h.topic, 1, nil)
	h.config.Sources = h.config.Sources[:1]
	h.config.Sources[0].Topics, h.config.Sources[0].Delay = []string{h.topic}, time.Second
	sources, err := setup.NewSources(h.config)
	require.NoError(t, err)
	admin, err := setup.Admin(h.config)
	require.NoError(t, err)
	defer admin.Close()
	states, err := admin.DescribeTopics(t.Context(), h.topic)
	require.NoError(t, err)
	source, now, lane := sources.Of(h.topic), time.Now(), offset.LaneOf("orders")
	h.tracker = offset.New(offset.Options{TopicID: states[h.topic].ID, Fingerprint: source.Fingerprint})
	var (
		written []*kgo.Record
		done    []offset.Key
	)
	for i, ms := range delays {
		w := &kgo.Record{Topic: h.topic, Timestamp: now, Headers: []kgo.RecordHeader{{Key: "target-topic", Value: []byte("orders")}}}
		if ms != "" {
			w.Headers = append(w.Headers, kgo.RecordHeader{Key: "delay-ms", Value: []byte(ms)})
		}
		rec := delay.Record{Topic: h.topic, Offset: int64(i), Timestamp: now.UnixMilli()}
		for _, header := range w.Headers {
			rec.Headers = append(rec.Headers, delay.Header{Key: []byte(header.Key), Value: header.Value})
		}
		req, ref := source.Judge(delay.NewParser(h.topic, source.Rules), &rec)
		if ref != nil {
			req.Due = offset.Refused
		}
		h.tracker.Read(rec.Offset, req.Due, lane, req.FromRules)
		if written = append(written, w); req.Due < now.Add(time.Hour).UnixMilli() {
			done = append(done, offset.Key{Due: req.Due, Offset: rec.Offset})
		}
	}
	testkafka.Produce(t, b, written...)
	for _, k := range done {
		h.tracker.Due(k.Offset, k.Due)
		h.tracker.Complete(k.Offset, k.Due)
	}
	return h
}

func (h *history) commit(e offset.Encoded) {
	var commits kadm.Offsets
	commits.Add(kadm.Offset{Topic: h.topic, At: e.Offset, LeaderEpoch: -1, Metadata: e.Metadata})
	require.NoError(h.t, testkafka.Admin(h.t, h.broker).CommitAllOffsets(h.t.Context(), h.config.Group.ID, commits))
}

const tomorrow, tooLong = "86400000", "99999999999"

func TestCheckWarnsIfConfigChangeResendsRecords(t *testing.T) {
	b := testkafka.Fake(t)
	same := func(*config.Config) {}
	otherDelay := func(c *config.Config) { c.Sources[0].Delay = time.Minute }
	otherTargets := func(c *config.Config) { c.Targets.Deny = []string{"secret"} }
	for name, c := range map[string]struct {
		delays         []string
		marked, listed bool
		change         func(*config.Config)
		warns          bool
	}{
		"same rules":              {delays: []string{tomorrow, tooLong, ""}, change: same},
		"same rules with a mark":  {delays: []string{tomorrow, tooLong, ""}, marked: true, change: same},
		"other delay":             {delays: []string{tomorrow, "1", ""}, change: otherDelay, warns: true},
		"delays in headers":       {delays: []string{tomorrow, "1", "2"}, change: otherDelay},
		"nothing above":           {delays: []string{"", "", tomorrow, tomorrow}, change: otherDelay},
		"listed":                  {delays: []string{tomorrow, "1", ""}, listed: true, change: otherDelay},
		"targets, none refused":   {delays: []string{tomorrow, "1", ""}, change: otherTargets},
		"targets, one refused":    {delays: []string{tomorrow, tooLong, "1"}, change: otherTargets, warns: true},
		"targets, one malformed":  {delays: []string{tomorrow, "soon", "1"}, change: otherTargets},
		"a delivered one refused": {delays: []string{tomorrow, "1"}, change: func(c *config.Config) { c.Targets.Deny = []string{"orders"} }, warns: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t, b, c.delays...)
			if c.marked {
				h.tracker.MarkExtended()
			}
			if c.listed {
				h.commitListed()
			} else {
				h.commit(testcommit.Predicted(t, h.tracker))
			}
			c.change(h.config)
			got := about(findingsOf(t, h.config), preflight.IDChangedRules, h.config.Group.ID)
			if !c.warns {
				require.Zero(t, got)
				return
			}
			require.Equal(t, preflight.Warn, got.Severity)
			require.Contains(t, got.Found, h.topic+"/0 ")
			require.Contains(t, got.Found, "sent again")
		})
	}
}
