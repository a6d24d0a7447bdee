package config

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestExactlyOnceAndCarryingEveryRecordAreOptIn(t *testing.T) {
	require.False(t, Default().ExactlyOnce())
	require.False(t, Default().Carries())

	c := load(t, "delivery: exactly-once\ngroup: {id: pay}\nsources: [{topics: [a]}, {topics: [b], carry: true}]")
	require.True(t, c.ExactlyOnce())
	require.True(t, c.Carries())
	require.Equal(t, Transaction{Interval: 50 * time.Millisecond, Timeout: 30 * time.Second}, c.Transaction)
	require.Equal(t, "pay-forward-", c.TransactionalIDPrefix())
}

func TestCarryIsAutoUnlessItIsABoolean(t *testing.T) {
	t.Setenv("CARRY_OFF", "0")
	t.Setenv("CARRY_ON", "TRUE")
	t.Setenv("CARRY_AUTO", "auto")
	for want, keys := range map[string][]string{
		"auto":  {"", "carry: ", "carry: auto", "carry: Auto", "carry: '${CARRY_AUTO}'"},
		"true":  {"carry: true", "carry: 'true'", "carry: yes", "carry: 1", "carry: '${CARRY_ON}'"},
		"false": {"carry: false", "carry: False", "carry: off", "carry: '${CARRY_OFF}'"},
	} {
		for _, key := range keys {
			c := load(t, "sources:\n  - topics: [a]\n    "+key)
			require.Equal(t, want, c.Sources[0].Carry, key)
			require.Contains(t, c.Show(), "carry: "+want+"\n", key)
			require.Equal(t, c.Sources, load(t, c.Show()).Sources, key)
		}
	}
}

func TestOnlyExactlyOnceNeedsTransactionSettings(t *testing.T) {
	c := Default()
	c.Delivery, c.Transaction = "", Transaction{}
	require.NoError(t, c.Validate())
	c.Delivery = "exactly-once"
	require.ErrorContains(t, c.Validate(), "transaction.interval")
	require.Equal(t, Default().Transaction, load(t, "transaction: {interval: '', timeout: ''}").Transaction)
}

func TestInvalidExactlyOnceAndCarrySettingsAreRefused(t *testing.T) {
	const once = "\ndelivery: exactly-once"
	for text, want := range map[string]string{
		"sources: [{topics: [a], carry: always}]":                              `sources[0].carry is "always" (scheduler.yaml:1): want auto, true or false`,
		"delivery: at-most-once":                                               `delivery is "at-most-once" (scheduler.yaml:1): want at-least-once or exactly-once, or an empty value`,
		"transaction: {timeout: 2h}":                                           `transaction.timeout is "2h" (scheduler.yaml:1): want 1s to 1h`,
		"transaction: {timeout: 0s}" + once:                                    `transaction.timeout is "0s" (scheduler.yaml:1): want 1s to 1h, or an empty value`,
		"transaction: {interval: 0s}" + once:                                   `transaction.interval is "0s" (scheduler.yaml:1): want 1ms to 1m, or an empty value`,
		"transaction: {interval: 2s, timeout: 3s}" + once:                      `transaction.interval is "2s" (scheduler.yaml:1): want at most half of transaction.timeout (3s)`,
		"transaction: {interval: 4s}" + once:                                   `transaction.interval is "4s" (scheduler.yaml:1): want at most a third of group.session_timeout (10s)`,
		"kafka: {version: 2.4.0}" + once:                                       `kafka.version is "2.4.0" (scheduler.yaml:1): want Kafka version 2.8 or later, such as 3.9, or an empty value`,
		"commit: {metadata_limit: 255}\nsources: [{topics: [a], carry: true}]": `commit.metadata_limit is "255" (scheduler.yaml:1): want 512 to 32767`,
	} {
		require.Equal(t, []string{want}, refused(t, text, nil), text)
	}
}
