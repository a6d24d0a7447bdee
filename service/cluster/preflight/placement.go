package preflight

// placement warns if a cancel could be written to another partition than the record that it names, although
// both have the same key, and the scheduler could not repair that.
func (j *judge) placement(s *Source) {
	var fix string
	switch {
	case s.Misplaced == "":
		return
	case s.Rights.Known && !s.Rights.Has(opWrite):
		fix = "grant the scheduler WRITE on the topic"
	case s.Configs[keyTimestamp] == "CreateTime":
		fix = "set " + keyTimestamp + "=LogAppendTime"
	default:
		return
	}
	j.add(IDPlacement, Warn, s.Name, "named records are pending, and their keys show that "+s.Misplaced+": cancels and replacements may go to other partitions and miss them",
		fix+", so that it can repair them (docs/guides/producers.md#missed-cancels)")
}
