package figures

import "time"

// RetriesFor is about the time that Retries covers.
const RetriesFor = 10 * time.Minute

// Retries counts the records that a process has lately read from the retry sources of a business topic.
type Retries struct {
	Business  string `json:"business"`
	Began     int64  `json:"began"`     // records that failed for the first time
	Exhausted int64  `json:"exhausted"` // records that had no retry left
}

// AddTo adds r to the sum for its business topic.
func (r Retries) AddTo(sums map[string]Retries) {
	r.Began += sums[r.Business].Began
	r.Exhausted += sums[r.Business].Exhausted
	sums[r.Business] = r
}

// Misspelling is a recent record with a header whose name is almost one of the scheduler's.
type Misspelling struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Header    string `json:"header"` // as the producer wrote it
	Meant     string `json:"meant"`
}
