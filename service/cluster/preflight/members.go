package preflight

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// JudgeGroups runs only two of Judge's checks: that all members have the same settings, and that no other
// scheduler group reads the sources. A running scheduler repeats these two checks more often than the rest.
func JudgeGroups(f Facts) []Finding {
	j := &judge{Facts: f, lasting: true}
	j.memberRules()
	j.otherGroups()
	return sorted(j.findings)
}

// MembersKnown reports whether every member's subscription could be read.
func (g Group) MembersKnown() bool {
	return g.Err == "" && !slices.ContainsFunc(g.Members, func(m Member) bool { return m.Subscription == nil })
}

// OldMembers returns the sorted names of the members that do not announce what every scheduler must support.
func (g Group) OldMembers() (names []string) {
	for _, m := range g.Members {
		if m.Subscription != nil && !m.Subscription.Upgraded {
			names = append(names, m.Name())
		}
	}
	slices.Sort(names)
	return names
}

func (j *judge) memberRules() {
	if len(j.Settings.Rules) == 0 {
		return
	}
	group := j.Settings.Group
	var announced []Member
	for _, m := range j.Group.Members {
		switch {
		case m.Subscription == nil:
			j.add(IDRules, Unknown, group, "the members' rules cannot be read in state "+j.Group.State, "check again when the group is stable")
			return
		case len(m.Subscription.Rules) > 0:
			announced = append(announced, m)
		}
	}
	j.oldMembers()
	if len(announced) == 0 {
		return
	}
	slices.SortFunc(announced, func(a, b Member) int { return strings.Compare(a.Name(), b.Name()) })
	const fix = "give all members the same configuration; only services that share no source can each have their own group.id"
	const rollout = "roll out a new target or a higher max_delay to every member before producers use it, or old members can dead-letter those records; "
	mismatch, topic := firstMismatch(announced)
	switch local := differingRules(j.Settings.Rules, announced[0].Subscription.Rules); {
	case topic != "" && !j.lasting && agreeWithinReleases(announced):
		j.add(IDRules, Warn, group, mismatch+", and run different releases", "finish the upgrade, then check again; "+strings.TrimSuffix(rollout, "; "))
	case topic != "":
		j.add(IDRules, Fail, group, fmt.Sprintf("%s: whether and when a record of %s is delivered depends on which member owns its partition", mismatch, topic), rollout+fix)
	case mismatch != "":
		j.add(IDRules, Warn, group, mismatch+", but share no source at present", fix)
	case len(local) > 0:
		j.add(IDRules, Warn, group, "this configuration differs from the running members' in "+listNames(local), rollout+fix)
	default:
		j.add(IDRules, Pass, group, fmt.Sprintf("%d members have the rules of this configuration", len(announced)), "")
	}
}

func (j *judge) oldMembers() {
	if old := j.Group.OldMembers(); len(old) > 0 {
		j.add(IDOldMembers, Fail, j.Settings.Group,
			"an older scheduler or another program is in the group; it cannot read all commits, so records can repeat, and it ignores cancels, expiry, pauses and limits: "+listNames(old),
			"stop it, or give another program its own group.id")
	}
}

// firstMismatch describes two group members whose settings differ, or returns "". If it finds such a pair that
// reads the same topic, it describes that pair and also returns the topic.
func firstMismatch(members []Member) (mismatch, topic string) {
	for i, a := range members {
		for _, b := range members[i+1:] {
			keys := differingRules(a.Subscription.Rules, b.Subscription.Rules)
			if len(keys) == 0 {
				continue
			}
			mismatch = fmt.Sprintf("members %s and %s differ in %s", a.Name(), b.Name(), listNames(keys))
			for _, topic := range a.Subscription.Topics {
				if slices.Contains(b.Subscription.Topics, topic) {
					return mismatch, topic
				}
			}
		}
	}
	return mismatch, ""
}

// agreeWithinReleases reports whether the members that share a topic and a release have the same settings.
func agreeWithinReleases(members []Member) bool {
	byRelease := map[string][]Member{}
	for _, m := range members {
		byRelease[m.Subscription.Release] = append(byRelease[m.Subscription.Release], m)
	}
	for _, same := range byRelease {
		if _, topic := firstMismatch(same); topic != "" {
			return false
		}
	}
	return true
}

// differingRules compares two members' hashes of their settings, and returns the configuration keys that differ.
// It skips a key that only one member has, so that a later release can add keys.
func differingRules(a, b map[string]string) (keys []string) {
	for key, digest := range a {
		if other, ok := b[key]; ok && other != digest {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// Name identifies the member to an operator.
func (m Member) Name() string {
	return fmt.Sprintf("%q at %s", cmp.Or(m.InstanceID, m.ID), m.Host)
}

func (j *judge) otherGroups() {
	search := j.OtherGroups
	if search == nil {
		return
	}
	left := map[string]bool{}
	for _, t := range search.Left {
		left[t.Name] = true
		j.add(IDOtherGroup, Fail, t.Name, t.Why, t.Do)
	}
	isLeft := func(topic string) bool { return left[topic] }
	for _, g := range search.Found {
		g.Topics = slices.DeleteFunc(slices.Clone(g.Topics), isLeft)
		g.Reading = slices.DeleteFunc(slices.Clone(g.Reading), isLeft)
		switch {
		case len(left) > 0 && len(g.Topics) == 0:
		case g.Err != "":
			j.add(IDOtherGroup, Warn, g.ID, fmt.Sprintf("scheduler group %q has commits for %s, and whether it is running is unknown: %s", g.ID, listNames(g.Topics), g.Err), "make sure that it is stopped")
		case len(g.Reading) > 0:
			j.add(IDOtherGroup, Fail, g.ID, fmt.Sprintf("scheduler group %q also reads %s: with group %q, every record is delivered twice", g.ID, listNames(g.Reading), j.Settings.Group),
				"stop one of the groups, or give them sources that do not overlap")
		case j.continues(g.ID):
			j.add(IDOtherGroup, Warn, g.ID, fmt.Sprintf("scheduler group %q has commits for %s and is not reading: this group lacks its progress and holds the overdue records", g.ID, listNames(g.Topics))+j.whileRunning(),
				continueGroup(g.ID))
		default:
			j.add(IDOtherGroup, Warn, g.ID, fmt.Sprintf("scheduler group %q has commits for %s and is not reading", g.ID, listNames(g.Topics)),
				"keep this group.id, and delete that group's commits for these topics once this group runs and holds no record. To go back to it after that, use scheduler offsets copy")
		}
	}
	const grant = "grant DESCRIBE on the cluster and on all groups (scheduler topics acls --checks)"
	open := j.Security.Known && !j.Security.Secured
	switch {
	case search.Err != "":
		j.add(IDOtherGroup, Unknown, "groups", "the search for other scheduler groups is incomplete: "+search.Err, "check again, and if access was denied, "+grant)
	case !open && !j.Cluster.Has(opDescribe):
		j.add(IDOtherGroup, Unknown, "groups", "another scheduler group may be hidden: brokers list only the groups that this principal may describe", grant)
	case len(search.Found) == 0:
		j.add(IDOtherGroup, Pass, "groups", "no other scheduler group has commits for the sources", "")
	}
}

// whileRunning returns how running members differ from a new one after another group's stop. Only they remember that it ran.
func (j *judge) whileRunning() string {
	if len(j.Group.Members) == 0 {
		return ""
	}
	return ". Running members may leave them alone until 10 minutes after that group's stop: see scheduler status"
}
