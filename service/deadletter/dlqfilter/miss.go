package dlqfilter

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/deadletter"
)

const (
	// missLetters is how many of a key's newest dead letters are checked to explain why a search for that key found nothing.
	missLetters = 100
	// missTimeout limits ExplainMiss, which reads every topic if there is no store.
	missTimeout = 20 * time.Second
)

// Searcher is the part of a deadletter.Querier that is needed to explain why a search by key found nothing.
type Searcher interface {
	Groups(ctx context.Context, f deadletter.Filter, states []deadletter.GroupState) ([]deadletter.Group, error)
	List(ctx context.Context, f deadletter.Filter, o deadletter.Order) (deadletter.Listing, error)
}

// ExplainMiss returns a message that says why a search by record key found nothing: either no dead letter has that key, or
// other conditions of the filter exclude those that have it. It returns "" for a filter without a key.
func ExplainMiss(ctx context.Context, from Searcher, f *deadletter.Filter) string {
	if f.Key == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, missTimeout)
	defer cancel()
	return strings.TrimSpace(explainKey(ctx, from, f) + " " + numberHint(ctx, from, []byte(*f.Key)))
}

// ExplainEmpty adds ExplainMiss to the Miss of an empty listing, unless a server has done so.
func ExplainEmpty(ctx context.Context, from Searcher, f *deadletter.Filter, miss string) string {
	byKey := ExplainMiss(ctx, from, f)
	if strings.Contains(miss, byKey) {
		return miss
	}
	return strings.TrimSpace(byKey + " " + miss)
}

func explainKey(ctx context.Context, from Searcher, f *deadletter.Filter) string {
	var all deadletter.Listing
	others := conditions(f)
	if len(others) > 0 {
		var err error
		if all, err = from.List(ctx, deadletter.Filter{Key: f.Key, NullKey: f.NullKey}, deadletter.Order{Most: missLetters}); err != nil {
			return fmt.Sprintf("The other filters may exclude dead letters with this key; a search for the key alone failed: %v.", err)
		}
	}
	if len(all.Incidents) == 0 {
		return strings.TrimSpace("No dead letter has this key, whatever the other filters. " + keyHint([]byte(*f.Key)))
	}
	var failed []string
	for _, c := range others {
		if c.filter != nil && !slices.ContainsFunc(all.Incidents, func(i deadletter.Incident) bool { return c.filter.Match(&i) }) {
			failed = append(failed, c.name)
		}
	}
	have := fmt.Sprintf("%d dead letters have this key, but none of them matches", len(all.Incidents))
	why := "all the other filters"
	if all.Next != "" {
		have = fmt.Sprintf("More than %d dead letters have this key, but none of the newest %[1]d matches", len(all.Incidents))
	} else if len(all.Incidents) == 1 {
		have = "1 dead letter has this key, but it does not match"
	}
	if len(failed) > 0 {
		why = "the filter on " + strings.Join(failed, " or ")
	}
	newest := &all.Incidents[0]
	return fmt.Sprintf("%s %s. The newest is %s, which was dead-lettered at %s and is %s.",
		have, why, newest.Position, newest.Died.UTC().Format(time.RFC3339), newest.State)
}

// keyHint says how else to search for a key that was not found.
func keyHint(key []byte) string {
	if json.Valid(key) && bytes.ContainsAny(key, `{["`) {
		return "A key with a schema matches its JSON only in a scan, such as scheduler dlq list --scan."
	}
	return notation.HexHint(key)
}

// numberHint names the binary forms of a decimal key that dead letters have, unless the mask hides them.
func numberHint(ctx context.Context, from Searcher, number []byte) string {
	var hints []string
	for _, key := range notation.NumberKeys(number) {
		l, err := from.List(ctx, deadletter.Filter{Key: new(string(key))}, deadletter.Order{Most: missLetters})
		if err != nil {
			hints = append(hints, fmt.Sprintf("If keys are binary numbers, try %s; a search for that failed: %v.", notation.FormatKey(key), err))
		}
		if slices.ContainsFunc(l.Incidents, func(i deadletter.Incident) bool { return bytes.Equal(i.Key, key) }) {
			hints = append(hints, notation.NumberHint(number, key))
		}
	}
	return strings.Join(hints, " ")
}

// ExplainNoGroups is like ExplainMiss, for a search of the error groups in the given states (nil: all). It also says if a group
// in another state has the key.
func ExplainNoGroups(ctx context.Context, from Searcher, f *deadletter.Filter, states []deadletter.GroupState) string {
	if f.Key == nil || states == nil {
		return ExplainMiss(ctx, from, f)
	}
	ctx, cancel := context.WithTimeout(ctx, missTimeout)
	defer cancel()
	switch hidden, err := from.Groups(ctx, *f, nil); {
	case err != nil:
		return fmt.Sprintf("Error groups in other states may have this key; a search for them failed: %v.", err)
	case len(hidden) > 0:
		return fmt.Sprintf("The error group %s has this key, but is left out because it is %s.", hidden[0].ID, hidden[0].State)
	}
	return ExplainMiss(ctx, from, f)
}

type condition struct {
	name   string
	filter *deadletter.Filter // a filter with only this condition; nil if Filter.Match cannot check the condition
}

// conditions splits a filter into its conditions other than the key.
func conditions(f *deadletter.Filter) (all []condition) {
	add := func(given bool, name string, only *deadletter.Filter) {
		if given {
			all = append(all, condition{name, only})
		}
	}
	add(len(f.Topics) > 0, "topic", &deadletter.Filter{Topics: f.Topics})
	add(!f.Since.IsZero() || !f.Until.IsZero(), "time", &deadletter.Filter{Since: f.Since, Until: f.Until})
	add(len(f.Reasons) > 0, "reason", &deadletter.Filter{Reasons: f.Reasons})
	add(len(f.Classes) > 0, "class", &deadletter.Filter{Classes: f.Classes})
	add(len(f.Groups) > 0, "error group", &deadletter.Filter{Groups: f.Groups})
	add(f.TargetGroup != "", "consumer group", &deadletter.Filter{TargetGroup: f.TargetGroup})
	add(f.Text != "", "text", &deadletter.Filter{Text: f.Text})
	add(len(f.States) > 0, "state", &deadletter.Filter{States: f.States})
	add(len(f.Positions) > 0, "position", &deadletter.Filter{Positions: f.Positions})
	add(f.HasContent() || f.Replay != "" || f.DiedAgain != "" || f.Snapshot != "", "", nil)
	return all
}
