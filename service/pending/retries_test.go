package pending

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestChangeThatComesTooLateNamesOnlyTheRecordsOwnRetry(t *testing.T) {
	const snooze = "retry-count 0 retry-snooze true original-partition 0 "
	for _, action := range []Action{Cancel, Release} {
		f := newRetryFixture(t)
		f.produce(f.retry(snooze + "original-offset 7 target-group billing delay-ms 0"))
		o := f.own()
		plan := f.plan(Change{Action: action, Filter: Filter{Key: []byte("k")}})
		o.Send(0)
		otherValue := f.retry(snooze + "original-offset 7 target-group billing")
		otherValue.Value = []byte("other")
		f.produce(otherValue, f.retry(snooze+"original-offset 7 target-group shipping"), f.retry(snooze+"original-offset 8 target-group billing"),
			f.retry(snooze+"original-offset 7 target-group billing"))
		o.read()
		require.Equal(t, []delay.Position{f.at(4)}, f.plan(Change{Action: action, Positions: []delay.Position{f.at(0)}}).Retries)

		results, _ := f.apply(plan)

		require.Len(t, results, 1)
		require.Equal(t, AlreadySent, results[0].Outcome)
		require.Equal(t, []delay.Position{f.at(4)}, results[0].Retries)
	}
}

func TestRetryOfAnotherRunIsNotTakenForTheRecords(t *testing.T) {
	run := sentRecord{at: delay.Position{Topic: "a-delay"}, delayID: "a-delay/0/5/1"}
	for id, want := range map[string]bool{"a-delay/0/5/1": true, "a-delay/0/4/1": false, "a-retry/0/4/1": true} {
		retry := &delay.Record{Key: []byte("k"), Headers: []delay.Header{{Key: []byte(delay.HeaderDelayID), Value: []byte(id)}}}
		require.Equal(t, want, run.isRetriedBy(retry), id)
	}
}
