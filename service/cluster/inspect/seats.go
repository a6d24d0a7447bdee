package inspect

import (
	"cmp"
	"slices"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/preflight"
)

// Seats returns the sorted names of the members with which a process shares its rate limits, and the index of the member with the
// given id, or -1. limited has the patterns of the process's limits.
//
// A static member's name is its instance id, which survives a restart. Its member id would change without the other members noticing.
func Seats(group preflight.Group, id string, limited []string) (names []string, own int) {
	var ownName string
	for _, m := range sharers(group.Members, limited) {
		name := cmp.Or(m.InstanceID, m.ID)
		names = append(names, name)
		if m.ID == id {
			ownName = name
		}
	}
	slices.Sort(names)
	return names, slices.Index(names, ownName)
}

// Owners returns those of the names from Seats whose members have partitions. It returns none if every member needs a part of the
// limits, because one does not announce that it can stand by.
func Owners(group preflight.Group, names []string) (owners []string) {
	for _, m := range group.Members {
		name := cmp.Or(m.InstanceID, m.ID)
		switch _, shares := slices.BinarySearch(names, name); {
		case !shares:
		case m.Subscription == nil || !m.Subscription.Standby:
			return nil
		case m.Subscription.Partitions > 0:
			owners = append(owners, name)
		}
	}
	slices.Sort(owners)
	return owners
}

// Rebalancing reports whether a group's assignments are missing or outdated.
func Rebalancing(group preflight.Group) bool {
	return group.State == "PreparingRebalance" || group.State == "CompletingRebalance"
}

// sharers returns the members that may limit the same targets as the patterns, directly or through other members. All of them
// get the same result, so that their shares add up to the limit.
//
// If one member's patterns are unknown, sharers returns all members, because that one may limit any target.
func sharers(members []preflight.Member, patterns []string) (found []preflight.Member) {
	unknown := func(m preflight.Member) bool { return m.Subscription == nil || !m.Subscription.LimitedKnown }
	if slices.ContainsFunc(members, unknown) {
		return members
	}
	rest := slices.Clone(members)
	for next := [][]string{patterns}; len(next) > 0; next = next[1:] {
		rest = slices.DeleteFunc(rest, func(m preflight.Member) bool {
			shares := anyOverlap(next[0], m.Subscription.Limited)
			if shares {
				found = append(found, m)
			}
			if shares && !slices.Equal(next[0], m.Subscription.Limited) {
				next = append(next, m.Subscription.Limited)
			}
			return shares
		})
	}
	return found
}

func anyOverlap(as, bs []string) bool {
	return slices.ContainsFunc(as, func(a string) bool {
		return slices.ContainsFunc(bs, func(b string) bool { return mayOverlap(a, b) })
	})
}

const wildcards = "*?"

// mayOverlap reports whether a topic may match both patterns. If both have wildcards, it compares only the text before the first
// and after the last, and so may return true wrongly.
func mayOverlap(a, b string) bool {
	switch {
	case !strings.ContainsAny(a, wildcards):
		return delay.MatchGlob(b, a)
	case !strings.ContainsAny(b, wildcards):
		return delay.MatchGlob(a, b)
	}
	headA, tailA := literalEnds(a)
	headB, tailB := literalEnds(b)
	headsFit := strings.HasPrefix(headA, headB) || strings.HasPrefix(headB, headA)
	tailsFit := strings.HasSuffix(tailA, tailB) || strings.HasSuffix(tailB, tailA)
	return headsFit && tailsFit
}

func literalEnds(pattern string) (head, tail string) {
	return pattern[:strings.IndexAny(pattern, wildcards)], pattern[strings.LastIndexAny(pattern, wildcards)+1:]
}
