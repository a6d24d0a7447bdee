package main

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCheckerOfExternalSchedulerReadsKillTimesFromStdin(t *testing.T) {
	o, err := parse(strings.Fields("-attach orders -group g -rate 10 -parts 5"))
	require.NoError(t, err)
	r := &run{o: o}
	require.Equal(t, []string{"orders"}, r.targets())
	require.NoError(t, r.follow(strings.NewReader("1700000000000\n"), io.Discard))
	require.True(t, r.detached.Load())
	require.Equal(t, []time.Time{time.UnixMilli(1700000000000)}, r.rules().kills)
	require.Empty(t, r.rules().outages)
	require.ErrorContains(t, r.follow(strings.NewReader("now\n"), io.Discard), "epoch ms")
}
