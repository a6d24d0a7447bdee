package main

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTrafficOfALargerGroupIsCalculatedFromItsStandbys(t *testing.T) {
	type bytes = map[kmsg.Key]float64
	owner := wireTraffic{10, bytes{kmsg.DescribeGroups: 1000, kmsg.Fetch: 500}}
	standby := wireTraffic{1, bytes{kmsg.DescribeGroups: 10, kmsg.Heartbeat: 2}}
	g := groupTraffic{standby, owner, standby}
	standbys := g.cheapest(2)
	require.ElementsMatch(t, []int{0, 2}, standbys)
	require.Equal(t, "39 requests, 10848 B, DescribeGroups 10290, Fetch 500, Heartbeat 58", g.steadyAt(30, standbys).String())
	require.Equal(t, "39 requests, 13458 B, DescribeGroups 12900, Fetch 500, Heartbeat 58", g.rebalanceAt(30, standbys).String())
}
