package figures

import "time"

// IntakeFor is how long a record counts in an Intake.
const IntakeFor = 10 * time.Minute

// Intake describes the latest records that a process has read from a source topic. An age is at most IntakeFor, which
// means that there is no such record.
type Intake struct {
	Topic string `json:"topic"`
	// WellFormedAge is the age of the last record with valid headers.
	WellFormedAge time.Duration `json:"well_formed_age"`
	// Malformed counts the malformed records since then. The other fields describe the last of them.
	Malformed    int64         `json:"malformed,omitempty"`
	MalformedAge time.Duration `json:"malformed_age,omitempty"`
	Partition    int32         `json:"partition,omitempty"`
	Offset       int64         `json:"offset,omitempty"`
}
