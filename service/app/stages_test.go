package app

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/stage"
)

// troubled creates a business topic with a record at each stage: one unread by its group, one being
// retried, one out of attempts, and one that a consumer gave up on.
func troubled(t *testing.T, b testkafka.Broker) (base string, c *config.Config) {
	t.Helper()
	base, c = planned(t, b, 24*time.Hour)
	b.CreateTopic(base+"-billing-redelivery", 1, nil)
	header := func(key, value string) kgo.RecordHeader { return kgo.RecordHeader{Key: key, Value: []byte(value)} }
	ago := func(d time.Duration) string { return strconv.FormatInt(time.Now().Add(-d).UnixMilli(), 10) }
	testkafka.ProduceTo(t, b, &kgo.Record{Topic: base}, &kgo.Record{Topic: base}, &kgo.Record{Topic: base, Partition: 1},
		&kgo.Record{Topic: base + "-retry", Headers: []kgo.RecordHeader{
			header("retry-count", "2"), header("first-failure-time", ago(2*time.Hour)), header("delay-ms", "3600000"),
			header("last-error-class", "Timeout"), header("last-error-msg", "no answer"),
		}},
		&kgo.Record{Topic: base + "-retry", Partition: 1, Headers: []kgo.RecordHeader{
			header("retry-count", "99"), header("last-error-class", "Timeout"), header("last-error-msg", "no answer"),
		}},
	)
	var read kadm.Offsets
	read.Add(kadm.Offset{Topic: base, At: 1, LeaderEpoch: -1})
	require.NoError(t, testkafka.Admin(t, b).CommitAllOffsets(t.Context(), "billing", read))
	return base, c
}

// requireStages checks the fields that both /v1/status and the stages command report.
func requireStages(t *testing.T, base string, all []stage.Stage) {
	t.Helper()
	require.Equal(t, []string{"business", "delay", "retry", "redelivery", "dlq"},
		[]string{all[0].Stage, all[1].Stage, all[2].Stage, all[3].Stage, all[4].Stage})
	for i, want := range []struct{ end, waiting int64 }{{3, 1}, {0, 0}, {2, 1}, {0, -1}, {2, 2}} {
		require.Equal(t, base, all[i].Business)
		require.Equal(t, want.end, *all[i].EndOffset, all[i].Stage)
		if want.waiting < 0 {
			require.Nil(t, all[i].Waiting, "what is not known is not 0")
			require.NotEmpty(t, all[i].Unknown)
			continue
		}
		require.Equal(t, want.waiting, *all[i].Waiting, all[i].Stage)
	}
	require.Equal(t, []stage.GroupLag{{Group: "billing", Waiting: 1}}, all[0].Groups)
	require.InDelta(t, 2*time.Hour, time.Since(*all[2].Oldest), float64(10*time.Minute))
}

func TestStatusAndStagesShowBacklogAndLastErrorPerTopic(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		base, c := troubled(t, b)
		r := run(t, c)
		require.Len(t, testkafka.ReadAll(t, b, base+"-dlq", 1, waitLimit), 1)
		testkafka.Produce(t, b, &kgo.Record{Topic: base + "-dlq", Timestamp: time.Now().Add(time.Second), Headers: []kgo.RecordHeader{
			{Key: "dlq-reason", Value: []byte("NON_RETRYABLE")}, {Key: "last-error-class", Value: []byte("CardRefused")},
		}})
		var seen []stage.Stage
		require.Eventually(t, func() bool {
			seen = r.Status().Stages
			waits := func(i int, n int64) bool { return seen[i].Waiting != nil && *seen[i].Waiting == n }
			return len(seen) == 5 && waits(4, 2) && waits(2, 1)
		}, waitLimit, 50*time.Millisecond)
		requireStages(t, base, seen)
		require.Equal(t, "Timeout", seen[2].LastError, "of a message others may read more than they should")
		requireStageMetrics(t, r, base)
		r.stop()
		require.NoError(t, r.ended())

		all, err := admin.ReadStages(t.Context(), c, admin.StagesOptions{Topics: []string{base + "-billing-redelivery"}, Read: 1000})
		require.NoError(t, err)
		requireStages(t, base, all)
		require.Equal(t, "Timeout: no answer", all[2].LastError)
		require.Equal(t, "NON_RETRYABLE: CardRefused", all[4].LastError)
		require.NotNil(t, all[0].Oldest)
		require.NotNil(t, all[4].Oldest)
		require.False(t, all[2].Estimated)
		_, err = admin.ReadStages(t.Context(), c, admin.StagesOptions{Topics: []string{base + "-none"}})
		require.ErrorIs(t, err, stage.ErrNotFound)
	})
}

func requireStageMetrics(t *testing.T, r *running, base string) {
	t.Helper()
	families, err := r.registry.Gather()
	require.NoError(t, err)
	got := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			labels := map[string]string{}
			for _, l := range m.GetLabel() {
				labels[l.GetName()] = l.GetValue()
			}
			if labels["business"] == base {
				got[f.GetName()+" "+labels["stage"]+labels["why"]+labels["attempt"]+labels["group"]] += m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
	}
	for name, want := range map[string]float64{
		"stage_end_offset business": 3, "stage_end_offset retry": 2, "stage_waiting_records businessbilling": 1, "stage_waiting_records retry": 1,
		"stage_waiting_records dlq": 2, "retries_total 2": 1, "given_up_records_total exhausted": 1, "given_up_records_total permanent": 0,
	} {
		value, ok := got["delay_scheduler_"+name]
		require.True(t, ok, name)
		require.Equal(t, want, value, name)
	}
	require.NotContains(t, got, "delay_scheduler_stage_waiting_records redelivery")
}

func TestStagesDoNotCountCancelsAsPending(t *testing.T) {
	b := testkafka.Fake(t)
	base, c := troubled(t, b)
	header := func(key, value string) kgo.RecordHeader { return kgo.RecordHeader{Key: key, Value: []byte(value)} }
	for _, h := range []kgo.RecordHeader{header("delay-name", "n"), header("delay-name", "n"), header("delay-name", "m"), header("delay-cancel", "m")} {
		testkafka.ProduceTo(t, b, &kgo.Record{
			Topic: base + "-delay", Key: []byte("k"), Headers: []kgo.RecordHeader{header("target-topic", base), header("delay-ms", "3600000"), h},
		})
	}
	for p := range int32(2) {
		testkafka.ProduceTo(t, b, &kgo.Record{
			Topic: base + "-retry", Partition: p, Key: []byte("k"), Headers: []kgo.RecordHeader{header("delay-cancel", "n")},
		})
	}

	all, err := admin.ReadStages(t.Context(), c, admin.StagesOptions{Topics: []string{base}, Read: 1000})

	require.NoError(t, err)
	require.EqualValues(t, 1, *all[1].Waiting)
	require.Equal(t, "Timeout: no answer", all[2].LastError)
}
