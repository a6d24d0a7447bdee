package detail

import (
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/cli/terminal"
)

// Change says who made a change, when and why. The caller must escape it.
func Change(e audit.Entry) string {
	text := "by " + e.By + " at " + terminal.Timestamp(e.At)
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	return text
}
