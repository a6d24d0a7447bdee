package offset

import (
	"errors"
	"fmt"
)

// Decision is an operator's choice of which held records (see Hold) to send and which to drop. It is stored as commit metadata of
// a separate consumer group, because the scheduler's own group accepts commits only from its members.
type Decision struct {
	Below, Due int64 // Hold.Below and Hold.Due, which identify the held records that this decision is for
	// Since is a due time in epoch ms. Held records due earlier are dropped, and the others are sent. If Since is
	// the constant Everything, all are dropped.
	Since int64
}

// Candidate is placeholder commit metadata for a topic that may turn out to be a delay or retry topic. A process commits it only
// to prove that it owns the partition. It means that no record has been processed.
const Candidate = "ds-candidate1"

// ErrNoDecision is returned for metadata that does not contain a Decision.
var ErrNoDecision = errors.New("no decision about held records")

const decisionForm = "ds-accept1 below=%d due=%d since=%d"

// String returns the decision as commit metadata.
func (d Decision) String() string { return fmt.Sprintf(decisionForm, d.Below, d.Due, d.Since) }

// ParseDecision parses the output of Decision.String. Any error wraps ErrNoDecision.
func ParseDecision(metadata string) (Decision, error) {
	var d Decision
	if _, err := fmt.Sscanf(metadata, decisionForm, &d.Below, &d.Due, &d.Since); err != nil || d.String() != metadata {
		return Decision{}, fmt.Errorf("%w: %q", ErrNoDecision, metadata)
	}
	return d, nil
}

// About reports whether d is a decision about the hold h, and h is still undecided.
func (d Decision) About(h *Hold) bool {
	return h != nil && !h.Decided && h.Below == d.Below && h.Due == d.Due
}
