package config

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTargetRateLimitParsesPerSecondMinuteOrHour(t *testing.T) {
	for text, want := range map[string]TargetLimit{
		"500": {Rate: 500}, "500/s": {Rate: 500}, "1e+06": {Rate: 1e6}, "30/m": {Rate: 30, Per: time.Minute},
		"100/h": {Rate: 100, Per: time.Hour}, "0.5": {Rate: 1, Per: 2 * time.Second}, "2.5/s": {Rate: 5, Per: 2 * time.Second},
	} {
		want.Topics = []string{"sms"}
		list := "[{topics: [sms], rate: " + text + "}]"
		check := func(file string, overrides map[string]string) {
			c, err := build("f", []byte(file), overrides)
			require.NoError(t, err, text)
			require.Equal(t, []TargetLimit{want}, c.Targets.Limits, text)
			shown, err := build("f", []byte(c.Show()), nil)
			require.NoError(t, err, text)
			require.Equal(t, c.Targets, shown.Targets, text)
		}
		t.Setenv("SCHEDULER_TARGETS_LIMITS", "")
		t.Setenv("SMS_RATE", text)
		check("targets: {limits: "+list+"}", nil)
		check(`targets: {limits: [{topics: [sms], rate: "${SMS_RATE}"}]}`, nil)
		check("targets: {limits: [{topics: [other], rate: 1}]}", map[string]string{"targets.limits": list})
		t.Setenv("SCHEDULER_TARGETS_LIMITS", list)
		check("", nil)
	}
}

func TestInvalidRateLimitErrorShowsConfigKeyValueAndFix(t *testing.T) {
	for list, want := range map[string]string{
		"[{topics: [a], rate: 5/x}]":       `targets.limits[0].rate is "5/x" (flag): want a rate such as 500/s, 30/m, 100/h or 0.5/s`,
		"[{topics: [a], rate: 0/m}]":       `targets.limits[0].rate is "0" (flag): want 1/d to 1000000000/s`,
		"[{topics: [a], rate: 1/2d}]":      `targets.limits[0].rate is "1/2d" (flag): want 1/d to 1000000000/s`,
		"[{topics: [a], rate: 1, per: m}]": "targets.limits[0].per (flag): unknown key",
		"30/m":                             `targets.limits is "30/m" (flag): want a list as in the file, such as [{topics: [sms], rate: 30/m}]`,
		"[{topics: [a]":                    "want a list as in the file",
		"{topics: [a], rate: 1}":           "want a list of objects",
	} {
		_, err := build("f", nil, map[string]string{"targets.limits": list})
		require.ErrorContains(t, err, want, list)
	}
}

func TestAlertRateThresholdIsConvertedToPerMinute(t *testing.T) {
	for text, want := range map[string]int{"0": 0, "100": 100, "100/m": 100, "2/s": 120, "600/h": 10} {
		c, err := build("f", nil, map[string]string{"dead_letters.alerts.rate": text})
		require.NoError(t, err, text)
		require.Equal(t, want, c.DeadLetters.Alerts.Rate, text)
	}
	_, err := build("f", nil, map[string]string{"dead_letters.alerts.rate": "10/h"})
	require.ErrorContains(t, err, "want a whole number for each minute")
}
