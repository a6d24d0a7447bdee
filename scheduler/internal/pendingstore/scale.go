package pendingstore

// Scale is how many times the thresholds of a record's path are halved: chunks, batches, and the sizes at which a queue or a
// backlog counts as large. It is 0 in production. Models raise it to reach with hundreds of records what otherwise takes many
// thousands. One value serves all thresholds, so they keep their ratios. It never applies to a limit of a stored format.
type Scale uint8

// Of returns a positive threshold at this scale, which is at least 1.
func (s Scale) Of(threshold int) int { return max(threshold>>s, 1) }
