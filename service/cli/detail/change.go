package detail

import (
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/service/cli/terminal"
)

// Change formats an audit entry as "by NAME at TIME: REASON". The caller must escape the result for the terminal.
func Change(e audit.Entry) string {
	text := "by " + e.By + " at " + terminal.Timestamp(e.At)
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	return text
}
