package cli

import (
	"fmt"
	"io"
	"slices"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/pending"
)

// printTenantBacklogs prints the tenants with the largest backlogs, and the command that pauses the first that can be paused.
// Names are quoted, so that any of them can be copied into that command.
func printTenantBacklogs(w io.Writer, backlogs []status.TenantBacklog, line pending.CommandLine) error {
	if len(backlogs) == 0 {
		return nil
	}
	var rows [][]string
	for _, b := range backlogs {
		name := notation.ShellQuote(b.Name())
		switch {
		case b.Tenant == "":
			name += " (no tenant)"
		case b.Hidden:
			name = b.Name() + " (masked)"
		}
		due := human.Count(b.Waiting)
		if b.AtLeast {
			due = ">= " + due
		}
		rows = append(rows, []string{name, b.State(), due})
	}
	fmt.Fprintln(w)
	if err := terminal.Table(w, []string{"TENANT", "STATE", "DUE"}, rows); err != nil {
		return err
	}
	i := slices.IndexFunc(backlogs, status.TenantBacklog.Pausable)
	if i < 0 {
		return nil
	}
	_, err := fmt.Fprintln(w, "to pause one:", line.Command("targets", "pause", backlogs[i].Name()))
	return err
}
