package sample

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
)

var epoch = time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)

func find(r delay.Outgoing, name string) string { return string(delay.Find(r.Headers, name)) }

// pending returns the due times of the records that are not cancelled.
func pending(t *testing.T, records []delay.Outgoing) map[string]time.Time {
	t.Helper()
	due := map[string]time.Time{}
	for i, r := range records {
		if name := find(r, delay.HeaderDelayCancel); name != "" {
			require.NotZero(t, due[string(r.Key)+"/"+name], "a cancel follows its record")
			delete(due, string(r.Key)+"/"+name)
		}
		if find(r, delay.HeaderTargetTopic) == "" {
			continue
		}
		ms, err := strconv.ParseInt(find(r, delay.HeaderDelayMS), 10, 64)
		require.NoError(t, err)
		id := strconv.Itoa(i)
		if name := find(r, delay.HeaderDelayName); name != "" {
			id = string(r.Key) + "/" + name
		}
		require.True(t, due[id].IsZero(), "%s is scheduled twice", id)
		due[id] = time.UnixMilli(r.Timestamp + ms)
	}
	return due
}

func TestSampleStartsWithPendingRecordsAndDeadLetters(t *testing.T) {
	for i := range 6 {
		now := epoch.Add(time.Duration(i) * (13*time.Hour + 17*time.Second))
		records := traffic(time.Time{}, now)
		due := pending(t, records)
		for _, span := range []time.Duration{time.Minute, time.Hour, day, 30 * day} {
			tenths := map[time.Duration]bool{}
			for _, at := range due {
				if left := at.Sub(now); left < span {
					tenths[left*10/span] = true
				}
			}
			require.GreaterOrEqual(t, len(tenths), 7, "tenths of the next %s with records at %s", span, now)
		}
		failed := map[string]int{}
		for _, r := range records {
			failed[find(r, headerFailure)]++
		}
		for _, f := range failures {
			if f.reason != "" {
				require.Greater(t, failed[f.name], 10, "%s at %s", f.name, now)
			}
		}
	}
}

func TestSampleStartsWithOneCampaignThatIsDue(t *testing.T) {
	for _, now := range []time.Time{epoch, epoch.Add(time.Second), epoch.Add(campaignEvery - time.Second)} {
		due := 0
		for _, r := range traffic(time.Time{}, now) {
			if find(r, tenantHeader) == noisyTenant && find(r, delay.HeaderDelayMS) == "0" {
				due++
			}
		}
		require.Equal(t, campaignSize, due, now)
	}
}

func TestSampleHasSamePendingRecordsWithOrWithoutRestarts(t *testing.T) {
	var records []delay.Outgoing
	var from time.Time
	now := epoch
	for _, gap := range []time.Duration{0, time.Second, 3 * time.Second, 50 * time.Second, 10 * time.Minute, 44 * time.Minute, 9 * day, 30 * time.Second} {
		now = now.Add(gap)
		records, from = append(records, traffic(from, now)...), now
	}
	future := func(records []delay.Outgoing) map[int64]int {
		count := map[int64]int{}
		for _, at := range pending(t, records) {
			if at.After(now) {
				count[at.UnixMilli()]++
			}
		}
		return count
	}
	require.Equal(t, future(traffic(time.Time{}, now)), future(records))
}

func TestSampleRecordsAreJSONWithDelaysBelowTopicRetention(t *testing.T) {
	retention := map[string]int64{}
	for _, topic := range Topics(config.Default()) {
		retention[topic.Name], _ = strconv.ParseInt(topic.Configs["retention.ms"], 10, 64)
	}
	for _, r := range traffic(time.Time{}, epoch) {
		require.True(t, r.Value == nil || json.Valid(r.Value), string(r.Value))
		require.Positive(t, retention[r.Topic], r.Topic)
		if target := find(r, delay.HeaderTargetTopic); target != "" {
			require.Positive(t, retention[target], target)
			ms, _ := strconv.ParseInt(find(r, delay.HeaderDelayMS), 10, 64)
			require.Less(t, 2*ms, retention[r.Topic], r.Topic)
		}
	}
}

func TestRestartDoesNotRegeneratePastSampleTraffic(t *testing.T) {
	file := filepath.Join(t.TempDir(), "checkpoint")
	synctest.Test(t, func(t *testing.T) {
		run := func() (sent int) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute+time.Millisecond)
			defer cancel()
			from, err := readCheckpoint(file)
			require.NoError(t, err)
			require.NoError(t, produce(ctx, func(_ context.Context, records ...delay.Outgoing) error {
				sent += len(records)
				return nil
			}, from, file))
			return sent
		}
		require.Greater(t, run(), 5000)
		require.InDelta(t, 280, run(), 150, "a minute of traffic, without the history")
	})
}

func TestCorruptCheckpointErrorNamesFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "checkpoint")
	require.NoError(t, os.WriteFile(file, []byte("yesterday"), 0o600))
	_, err := readCheckpoint(file)
	require.ErrorContains(t, err, file)
	require.ErrorContains(t, err, "delete the file")
}

func TestSampleConsumerRetriesAndDeadLetters(t *testing.T) {
	billing := service{topic: payments, group: "billing"}
	arrives := func(f *failure, age time.Duration, more ...delay.Header) *delay.Record {
		return &delay.Record{
			Topic: payments, Key: []byte("payment-1"), Timestamp: epoch.Add(-age).UnixMilli(), Headers: append(more, header(headerFailure, f.name)),
		}
	}
	_, failed := billing.handle(&delay.Record{Topic: payments}, epoch)
	require.False(t, failed, "a record that is not the sample's succeeds")

	for _, f := range failures {
		out, failed := billing.handle(arrives(f, time.Hour), epoch)
		require.True(t, failed, f.name)
		if f.reason == "" {
			retries := int32(0)
			for ; failed; retries++ {
				require.Equal(t, "payments-retry", out.Topic)
				out, failed = billing.handle(&delay.Record{Topic: "payments-billing-redelivery", Headers: out.Headers}, epoch)
			}
			require.Equal(t, f.attempts, retries, f.name)
			continue
		}
		require.Equal(t, "payments-dlq", out.Topic)
		require.Contains(t, find(out, delay.HeaderErrorStack), find(out, delay.HeaderLastErrorMsg))
		require.EqualValues(t, f.reason, find(out, delay.HeaderDLQReason))
		require.Equal(t, strconv.FormatInt(epoch.Add(-time.Hour).UnixMilli(), 10), find(out, delay.HeaderDLQTime))

		out, _ = billing.handle(arrives(f, 0), epoch)
		require.Equal(t, f == gatewayTimeout, strings.HasSuffix(out.Topic, "-retry"), "a live timeout goes through its retries")
		_, failed = billing.handle(arrives(f, 0, header(delay.HeaderReplayCount, "1")), epoch)
		require.Equal(t, f == totalAsText, failed, f.name)
	}
}

func TestReplayedOrderSucceedsOnceItsTotalIsCorrected(t *testing.T) {
	for value, fails := range map[string]bool{`{"total_cents":"12,99"}`: true, `{"total_cents":12.99}`: true, `{"total_cents":1299}`: false} {
		headers := []delay.Header{header(headerFailure, totalAsText.name), header(delay.HeaderReplayCount, "1")}
		_, failed := services[0].handle(&delay.Record{Topic: orders, Value: []byte(value), Headers: headers}, epoch)
		require.Equal(t, fails, failed, value)
	}
}
