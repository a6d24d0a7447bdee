package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestKillExcusesARepeatOnlyWithEvidence(t *testing.T) {
	const incomplete = "the search of a target after a crash is incomplete: records may be repeated"
	w, first := good(1)
	again := first
	again.at += 20_000
	after := func(seconds int) time.Time { return time.UnixMilli(first.at).Add(time.Duration(seconds) * time.Second) }
	line := func(seconds int, message, target string) string {
		return fmt.Sprintf("{\"cut\n{\"level\":\"warn\",\"time\":%q,\"msg\":%q,\"target\":%q}\n", after(seconds).Format("2006-01-02T15:04:05.000Z0700"), message, target)
	}
	for name, tc := range map[string]struct {
		kills       []int // seconds after the first delivery
		log, excuse string
	}{
		"a kill alone":                {kills: []int{1}},
		"an incomplete search":        {[]int{1}, line(19, incomplete, "a"), "incomplete search"},
		"of another target":           {[]int{1}, line(19, incomplete, "b"), ""},
		"after an earlier kill":       {[]int{-9, 1}, line(-4, incomplete, "a"), ""},
		"long after the repeat":       {[]int{1}, line(26, incomplete, "a"), ""},
		"of a committed record":       {[]int{3}, line(19, incomplete, "a"), ""},
		"a complete search":           {[]int{1}, line(19, "searched a target for what was sent before a crash", "a"), ""},
		"failing commits":             {[]int{1}, line(-1, "commit failed; retrying", ""), "failing commits"},
		"commits that fail afterward": {[]int{1}, line(2, "commit failed; retrying", ""), ""},
		"three more crashes":          {kills: []int{1, 3, 5, 7, 21}},
		"four more crashes":           {kills: []int{1, 3, 5, 7, 9}, excuse: "further crashes"},
	} {
		r := faultless()
		r.window = 2 * time.Second
		for _, at := range tc.kills {
			r.kills = append(r.kills, after(at), after(at).Add(time.Millisecond))
		}
		r.warnings.add([]byte(tc.log))
		require.Equal(t, tc.excuse, r.excuse(w, first, again), name)
		require.Equal(t, tc.excuse != "", judgeOne(r, w, first, again).Kept(), name)
	}
}
