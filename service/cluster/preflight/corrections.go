package preflight

import "strconv"

// The functions in this file decide what "topics create" does about an existing topic without --fix-drift.

// corrects reports whether a setting gets its planned value unasked. Such a change deletes no record sooner, stops no write, and
// overrules nobody's choice, except that of a max.message.bytes below the business topic's.
func (e ExistingTopic) corrects(key, want string) bool {
	switch key {
	case keySize:
		return true
	case keyCleanup, keyTimestamp: // A mirror must keep its timestamps.
		return false
	case keyMinInSync:
		least, _ := strconv.Atoi(want)
		return e.Inherited[key] && e.InSync >= least
	}
	return e.Inherited[key]
}

// omitUnreported removes the settings from the plan that a managed service neither reports nor lets anybody change.
func omitUnreported(t *PlannedTopic, is ExistingTopic) {
	for _, key := range []string{keyRetentionBytes, keyUnclean} {
		if is.Configs[key] == "" {
			delete(t.Configs, key)
		}
	}
}

// markRisks marks the differences with which a source sends records early or loses them.
func (p *planner) markRisks(t *PlannedTopic) {
	if t.Role != "delay" && t.Role != "retry" {
		return
	}
	is := p.Existing[t.Name].Configs
	for i := range t.Drift {
		switch d := &t.Drift[i]; {
		case is[d.Setting] == "":
		case d.Setting == keyRetentionBytes:
			d.Risk = "a burst can delete pending records of any age"
		case d.Setting == keyTimestamp && !p.Dev:
			d.Risk = "a record with an old timestamp is sent early (keep it while a mirror writes to the topic)"
		}
	}
}

// PlanSizeLimit plans only max.message.bytes, for an existing source or redelivery topic of the request's business topic that the
// request does not name. The rest of such a topic may be another team's choice. The result has no drift if the limit is unknown.
func PlanSizeLimit(r TopicRequest, name, role string, is ExistingTopic) PlannedTopic {
	p := planner{r}
	t := PlannedTopic{Name: name, Role: role, Exists: true, Partitions: is.Partitions, Replication: is.Replication}
	t.Configs = map[string]string{keySize: strconv.FormatInt(p.stageSize(), 10)}
	if SizeLimit(is.Configs) > 0 {
		t.Drift = settingsDrift(t, is)
	}
	return t
}
