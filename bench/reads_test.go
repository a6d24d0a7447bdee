package main

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBacklogIsJudgedAgainstPlainCopy(t *testing.T) {
	w := readsRow{id: "overdue", copies: 2, roundTrip: networkRoundTrip}
	for took, missed := range map[time.Duration]bool{19 * time.Second: false, 21 * time.Second: true} {
		b := &bench{report: reportOf("Monday")}
		b.reportBacklogTime(w, took, 10*time.Second)
		require.Equal(t, missed, b.report.missed(), took)
	}
}

func TestScaledReadsAreNotPublished(t *testing.T) {
	o, err := parse([]string{"-write", "-only", "reads", "-reads-scale", "0.5"}, io.Discard)
	require.NoError(t, err)
	require.False(t, o.write)
	require.Contains(t, o.only, "reads-5m-cache-5ms")
	require.NotContains(t, o.only, "reads-5m")
}
