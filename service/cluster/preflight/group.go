package preflight

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const protocolType = "consumer"

func (j *judge) group() {
	g := j.Group
	name := j.Settings.Group
	switch {
	case g.Err != "":
		j.add(IDGroup, Unknown, name, "the group cannot be described: "+g.Err, "grant READ on the group")
		return
	case g.Next:
		j.add(IDGroup, Fail, name, "the group uses the new consumer protocol (KIP-848), which the scheduler does not support", "choose another group.id, or stop its members and delete the group")
		return
	case g.Type != "" && g.Type != protocolType:
		j.add(IDGroup, Fail, name, fmt.Sprintf("the group is not a consumer group (protocol type %q), so the scheduler cannot join it", g.Type), "choose another group.id")
		return
	case g.State == "" || g.State == "Dead":
		j.add(IDGroup, Pass, name, "the group does not exist yet: the first start creates it", "")
	default:
		j.add(IDGroup, Pass, name, fmt.Sprintf("state %s, %d members", g.State, len(g.Members)), "")
	}
	j.members()
	j.memberRules()
	j.instance()
}

func (j *judge) members() {
	var strange []string
	for _, m := range j.Group.Members {
		if !strings.HasPrefix(m.ClientID, j.Settings.ClientID+"-") {
			strange = append(strange, fmt.Sprintf("%q at %s", m.ClientID, m.Host))
		}
	}
	switch {
	case len(strange) > 0:
		j.add(IDMembers, Warn, j.Settings.Group, fmt.Sprintf("%d members do not match kafka.client_id %s: %s", len(strange), j.Settings.ClientID, listNames(strange)),
			"give the scheduler a group of its own: partitions assigned to another consumer are not scheduled")
	case len(j.Group.Members) > 0:
		j.add(IDMembers, Pass, j.Settings.Group, "all members match kafka.client_id", "")
	}
}

// instance warns if our group.instance_id rules out fast failover, or if a group member already uses it. A process that has joined
// the group skips this check, because that member would be the process itself.
func (j *judge) instance() {
	id := j.Settings.InstanceID
	if id == "" || j.Settings.Joined {
		return
	}
	if j.Settings.FastFailover {
		j.add(IDInstance, Warn, id, "a member with group.instance_id gets no fast failover: if it dies, its partitions wait for its return or for group.session_timeout",
			"remove group.instance_id, or group.fast_failover")
	}
	for _, m := range j.Group.Members {
		if m.InstanceID == id {
			j.add(IDInstance, Warn, id, fmt.Sprintf("group.instance_id is in use by a member at %s: a second process with this id would fence that member", m.Host),
				"give each process its own group.instance_id")
			return
		}
	}
	if !j.Settings.FastFailover {
		j.add(IDInstance, Pass, id, "group.instance_id is free", "")
	}
}

func (j *judge) commits() {
	for _, s := range j.Sources {
		if len(s.Foreign) == 0 {
			continue
		}
		first := slices.Min(slices.Collect(maps.Keys(s.Foreign)))
		j.add(IDCommits, Warn, fmt.Sprintf("%s/%d", s.Name, first), fmt.Sprintf("the commits of %d partitions were not written by the scheduler: %s", len(s.Foreign), s.Foreign[first]),
			"inspect them (scheduler offsets show), and give the scheduler a group of its own")
	}
}
