package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	// searchWait is how long a record waits for the search of its target.
	searchWait = 5 * time.Second
	// rememberedCrashes is how many crashes in a row a commit remembers.
	rememberedCrashes = 4
)

// warning is an entry in a scheduler's log.
type warning struct {
	at     time.Time
	target string
}

// warnings are the log entries that can explain a repeat after a kill.
type warnings struct {
	unknown            bool // the logs cannot be read (flag -attach), so they may have any entry
	incompleteSearches []warning
	failedCommits      []warning
}

func (r *run) readWarnings() (warnings, error) {
	w := warnings{unknown: r.o.attach != ""}
	for _, p := range r.procs {
		log, err := os.ReadFile(p.child.Log())
		if err != nil {
			return w, fmt.Errorf("read the log of process %d: %w", p.index, err)
		}
		w.add(log)
	}
	return w, nil
}

func (w *warnings) add(log []byte) {
	for line := range bytes.Lines(log) {
		var entry struct{ Time, Msg, Target string }
		_ = json.Unmarshal(line, &entry) // A kill can cut a line short.
		at, err := time.Parse("2006-01-02T15:04:05.000Z0700", entry.Time)
		switch {
		case err != nil:
		case strings.Contains(entry.Msg, "the search of a target after a crash is incomplete"):
			w.incompleteSearches = append(w.incompleteSearches, warning{at, entry.Target})
		case strings.Contains(entry.Msg, "commit failed"), strings.Contains(entry.Msg, "the progress topic cannot be written"):
			w.failedCommits = append(w.failedCommits, warning{at: at})
		}
	}
}

func warned(all []warning, target string, from, to time.Time) bool {
	return slices.ContainsFunc(all, func(w warning) bool { return w.target == target && !w.at.Before(from) && !w.at.After(to) })
}

// excuse returns why the record w may arrive again, or "". If only kills were injected, the next owner must find the first delivery
// in its target, except in the cases of docs/reference/limits.md.
func (r rules) excuse(w sourceRecord, first, again arrived) string {
	if r.duringOutage(first, again.at) {
		return "outage"
	}
	kill, found := r.killBeforeCommit(topicPartition{w.record.Topic, w.partition}, first)
	sent, repeated := time.UnixMilli(first.at), time.UnixMilli(again.at)
	switch {
	case !found:
		return ""
	case first.deadLetter():
		return "dead letter"
	case w.asDelivered(first).due != w.asDelivered(again).due:
		return "rescheduled"
	case r.sends.inFlight(first, kill):
		return "appended after the kill"
	case r.killsBetween(kill, repeated) > rememberedCrashes:
		return "further crashes"
	case r.warnings.unknown:
		return "no logs"
	// A record that would expire leaves before the search is given up.
	case warned(r.warnings.incompleteSearches, first.topic, kill, repeated.Add(searchWait)):
		return "incomplete search"
	case warned(r.warnings.failedCommits, "", sent.Add(-searchWait), kill):
		return "failing commits"
	}
	return ""
}

// uncommitted reports whether an injected fault may have kept a delivery from being committed, before the time until in epoch ms.
// The record is then pending again.
func (r rules) uncommitted(from topicPartition, c arrived, until int64) bool {
	_, killed := r.killBeforeCommit(from, c)
	return killed || r.duringOutage(c, until)
}

func (r rules) duringOutage(c arrived, until int64) bool {
	return slices.ContainsFunc(r.outages, func(o outage) bool {
		return time.UnixMilli(c.at).Before(o.to.Add(recovery)) && until >= o.from.UnixMilli()
	})
}

// killBeforeCommit returns the first kill that may have come before the commit of a delivery.
func (r rules) killBeforeCommit(from topicPartition, c arrived) (_ time.Time, found bool) {
	at := time.UnixMilli(c.at)
	for _, k := range r.kills {
		justBefore := !at.Before(k.Add(-r.window)) && !at.After(k)
		if justBefore || r.commits.missed(from, at, k) || r.sends.inFlight(c, k) {
			return k, true
		}
	}
	return time.Time{}, false
}

func (r rules) killsBetween(from, to time.Time) int {
	times := 0
	for _, k := range r.kills {
		if !k.Before(from) && !k.After(to) {
			times++
		}
	}
	return (times + 1) / 2 // Each kill has two times.
}
