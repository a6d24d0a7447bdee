package figures

// CacheProblems is what is wrong with a process's payload cache. It is zero for a healthy cache, and if none is needed.
type CacheProblems struct {
	Failure  string `json:"failure,omitempty"`  // why it cannot be used, or has failed recently
	Shortage string `json:"shortage,omitempty"` // what it lacks, with the fix
}
