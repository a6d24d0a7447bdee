package preflight

// placement warns if a cancel could be written to another partition than the record that it names, although
// both have the same key.
func (j *judge) placement(s *Source) {
	if s.Misplaced != "" {
		j.add(IDPlacement, Warn, s.Name, "named records are pending, and their keys show that "+s.Misplaced+": cancels and replacements may go to other partitions and miss them",
			"give all producers one partitioner; after adding partitions, cancel in each key's old partition too (docs/guides/producers.md#missed-cancels)")
	}
}
