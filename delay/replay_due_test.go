package delay_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

const timerDelay = 30 * 24 * time.Hour

var missingTarget = delay.Refusal{Reason: delay.ReasonUnknownTopic, Detail: `target-topic "orders": no such topic`}

// replayTimer dead-letters a timer, and returns the record that a replay writes to its source a day after it was due.
func replayTimer(t *testing.T, rules *delay.Rules, how delay.Replay, why delay.Refusal, asked ...string) *delay.Record {
	t.Helper()
	rec := record(origin.Topic, headers(append(asked, "target-topic", "orders")...))
	dead := delay.Pack(rec, nil, nil).DeadLetter(rules, origin, "a-dlq", why, base+timerDelay.Milliseconds(), nil)
	how.To = origin.Topic
	how.From = at("a-dlq", 0, 0)
	how.At = base + (timerDelay + 24*time.Hour).Milliseconds()
	return &delay.Record{Topic: how.To, Timestamp: how.At, Headers: replay(t, how, record("a-dlq", dead.Headers)).Headers}
}

func TestTimerThatFailedOnSendingIsDueAtOnce(t *testing.T) {
	ms := strconv.FormatInt(timerDelay.Milliseconds(), 10)
	then := strconv.FormatInt(base+timerDelay.Milliseconds(), 10)
	fromEvent := []string{"delay-ms", ms, "origin-time", strconv.FormatInt(base, 10)}
	strict := delay.Rules{MaxDelay: timerDelay, MaxLateness: time.Minute}
	strictOrigin := delay.Rules{MaxDelay: timerDelay, MaxLateness: time.Minute, OriginTime: true}
	for name, c := range map[string]struct {
		rules           delay.Rules
		asked           []string
		keepsOriginTime bool
	}{
		"delay-ms":                      {strict, []string{"delay-ms", ms}, false},
		"deliver-at":                    {strict, []string{"deliver-at", then}, false},
		"next-retry-time":               {strict, []string{"next-retry-time", then, "delay-ms", ms}, false},
		"the source's delay":            {delay.Rules{MaxDelay: timerDelay, Delay: timerDelay, HasDelay: true}, nil, false},
		"a source with a dialect":       {delay.Rules{MaxDelay: timerDelay, Dialect: delay.SpringKafka}, []string{"delay-ms", ms}, false},
		"a copied retry-count":          {strict, []string{"delay-ms", ms, "retry-count", "1"}, false},
		"an unused origin-time":         {strict, fromEvent, true},
		"a missing origin-time":         {strictOrigin, []string{"deliver-at", then}, false},
		"origin-time with max_lateness": {delay.Rules{MaxDelay: 2 * timerDelay, MaxLateness: time.Minute, OriginTime: true}, fromEvent, true},
		"origin-time beyond max_delay":  {delay.Rules{MaxDelay: timerDelay, OriginTime: true}, fromEvent, true},
		"origin-time beyond both":       {strictOrigin, fromEvent, false},
	} {
		t.Run(name, func(t *testing.T) {
			again := replayTimer(t, &c.rules, delay.Replay{Source: &c.rules}, missingTarget, c.asked...)
			q := accept(t, &c.rules, again)
			require.Equal(t, "orders", q.Target)
			require.LessOrEqual(t, q.Due, again.Timestamp)
			require.Greater(t, c.rules.Deadline(q.Due, q.Expires), again.Timestamp, "it would expire")
			require.Equal(t, c.keepsOriginTime, delay.Find(again.Headers, "origin-time") != nil)
		})
	}
}

func TestOnlyFailureOnSendingEndsDelay(t *testing.T) {
	rules := &delay.Rules{MaxDelay: timerDelay, Deny: []string{"denied"}, Dialect: delay.SpringKafka}
	denied := refuse(t, rules, record(origin.Topic, headers("target-topic", "denied", "delay-ms", "5")))
	tooLong := refuse(t, rules, record(origin.Topic, headers("target-topic", "orders", "delay-ms", "9999999999")))
	for why, wait := range map[delay.Refusal]int64{
		missingTarget:                        0,
		{Reason: delay.ReasonNotAuthorized}:  0,
		{Reason: delay.ReasonRecordTooLarge}: 0,
		{Reason: delay.ReasonTargetRefused, Detail: `target-topic "orders": invalid record (a record of 9 bytes)`}: 0,
		*denied.WhenDue():                     0,
		*tooLong.WhenDue():                    0,
		denied:                                5000,
		{Reason: delay.ReasonTargetRefused}:   5000,
		{Reason: delay.ReasonExpired}:         5000,
		{Reason: delay.ReasonLoop}:            5000,
		{Reason: delay.ReasonDelayOutOfRange}: 5000,
		{Reason: delay.ReasonMalformedHeader}: 5000,
	} {
		again := replayTimer(t, rules, delay.Replay{}, why, "delay-ms", "5000")
		require.Equal(t, again.Timestamp+wait, accept(t, rules, again).Due, why)
	}
	retried := replayTimer(t, rules, delay.Replay{Retry: true, Delay: time.Second}, missingTarget, "delay-ms", "5000")
	require.Equal(t, retried.Timestamp+1000, accept(t, rules, retried).Due)
}

// A record that the target rules refuse on reading has not served its delay, whatever its target is called.
func FuzzRefusedTargetKeepsDelay(f *testing.F) {
	f.Add("orders")
	f.Add(`a": b`)
	f.Fuzz(func(t *testing.T, target string) {
		rules := &delay.Rules{MaxDelay: timerDelay, Deny: []string{"*"}}
		rec := record(origin.Topic, headers("target-topic", target, "delay-ms", "5000"))
		dead := delay.Pack(rec, nil, nil).DeadLetter(rules, origin, "a-dlq", refuse(t, rules, rec), now, nil)
		requireHeader(t, replay(t, delay.Replay{To: origin.Topic}, record("a-dlq", dead.Headers)).Headers, "delay-ms", "5000")
	})
}
