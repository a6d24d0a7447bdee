package figures

// MaxIncomplete is the most searches in RepeatRisks.
const MaxIncomplete = 10

// RepeatRisks says why a process's search of its targets cannot prevent all repeats after a crash. It is normally zero.
type RepeatRisks struct {
	Incomplete  []string `json:"incomplete,omitempty"`   // the target, period and cause of the last hour's latest incomplete searches
	FullCommits int      `json:"full_commits,omitempty"` // the partitions whose commits have no room for their periods
}
