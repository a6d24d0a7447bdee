package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCheckerAllowsDuplicateOnlyAroundOutage(t *testing.T) {
	w, first := good(1)
	second := first
	second.at += 60_000
	at := func(seconds int) time.Time { return time.UnixMilli(first.at).Add(time.Duration(seconds) * time.Second) }
	for name, c := range map[string]struct {
		outage  outage
		allowed bool
	}{
		"between the copies":       {outage{at(10), at(11)}, true},
		"just before the first":    {outage{at(-100), at(-5)}, true},
		"long before the first":    {outage{at(-100), at(-20)}, false},
		"after the second arrived": {outage{at(61), at(62)}, false},
	} {
		v := judge(map[int]sourceRecord{1: w}, map[int][]arrived{1: {first, second}}, rules{outages: []outage{c.outage}, murmur: javaPartition, partitions: 3})
		require.Equal(t, c.allowed, v.Kept(), name)
	}
}

func TestWorkloadFlagsSetShareOfEachRecordKind(t *testing.T) {
	o, err := parse(strings.Fields("-seed 1 -n 4000 -rate 1000 -targets 2 -lagging 4 -skewed 0.25 -backlog 1000 -roll 1"))
	require.NoError(t, err)
	seen := map[string]int{}
	for _, w := range plan(o) {
		for kind, is := range map[string]bool{
			"missing": o.missing(w.target), "limited": w.target == o.limited(), "added": w.added,
			"paused":  w.target >= o.targets && w.target < o.limited() && !o.missing(w.target),
			"overdue": w.behind == backlogAge && w.delay <= w.behind && w.at == 0, "skewed": w.behind != 0 && w.behind != backlogAge,
		} {
			if is {
				seen[kind]++
			}
		}
	}
	require.InEpsilonSlice(t, []int{1000, 1000, 500, 1000, 1000, 200},
		[]int{seen["missing"], seen["paused"], seen["limited"], seen["overdue"], seen["skewed"], seen["added"]}, 0.2)
}
