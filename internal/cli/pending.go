package cli

import (
	"github.com/spf13/cobra"

	"delay-scheduler/internal/cli/command"
)

func newPending() *cobra.Command {
	return command.Group(&cobra.Command{Use: "pending"})
}
