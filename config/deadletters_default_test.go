package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDeadLetterTopicsDefaultToThoseOfTheSources(t *testing.T) {
	topics := []string{"orders-dlq", "orders-eu-dlq", "payroll-dlq", "dead"}
	for sources, want := range map[string][]string{
		`[{topics: [orders-delay]}]`:                          {"orders-dlq"},
		`[{topics: [orders]}]`:                                {"orders-dlq"},
		`[{topics: [orders.retry.5m]}]`:                       {"orders-dlq"},
		`[{topics: ["orders.retry.*m"]}]`:                     {"orders-dlq"},
		`[{topics: ["orders.*"]}]`:                            {"orders-dlq"},
		`[{topics: ["orders-retry*"]}]`:                       {"orders-dlq"},
		`[{topics: ["orders-*"]}]`:                            {"orders-dlq", "orders-eu-dlq"},
		`[{topics: ["orders-*delay"]}]`:                       {"orders-dlq", "orders-eu-dlq"},
		`[{topics: ["orders-??-delay"]}]`:                     {"orders-eu-dlq"},
		`[{topics: [later], business_topic: payroll}]`:        {"payroll-dlq"},
		`[{topics: [orders-delay], dead_letter_topic: dead}]`: {"orders-dlq", "dead"},
		`[{topics: ["*-delay"]}]`:                             topics[:3],
		`[]`:                                                  topics[:3],
	} {
		t.Run(sources, func(t *testing.T) {
			t.Setenv("SCHEDULER_SOURCES", sources)
			c, err := LoadChosen("", nil)
			require.NoError(t, err)
			t.Setenv("SCHEDULER_SOURCES", "")
			file := filepath.Join(t.TempDir(), "shown.yaml")
			require.NoError(t, os.WriteFile(file, []byte(c.Show()), 0o600))
			shown, err := Load(file, nil)
			require.NoError(t, err)

			for _, c := range []*Config{c, shown} {
				var got []string
				for _, topic := range topics {
					if c.IsDeadLetter(topic) {
						got = append(got, topic)
					}
				}
				require.Equal(t, want, got)
			}
		})
	}
}

func TestOnlyTheDefaultMakesDeadLetterTopicsForeign(t *testing.T) {
	c := Default()
	require.False(t, c.IsForeignDeadLetter("payroll-dlq"))
	c.Sources = sourcesOf([]string{"orders"})
	require.True(t, c.IsForeignDeadLetter("payroll-dlq"))
	require.False(t, c.IsForeignDeadLetter("orders-dlq"))
	require.False(t, c.IsForeignDeadLetter("orders-dlt"), "a service with other settings has read it on purpose")
	c.DeadLetters.Topics = []string{"orders-dlq"}
	require.False(t, c.IsForeignDeadLetter("payroll-dlq"))
}
