package command

import (
	"os"

	"github.com/spf13/cobra"

	"delay-scheduler/service/pending"
)

// Line returns how to run another command with c's configuration.
func Line(c *cobra.Command) pending.CommandLine {
	line := pending.CommandLine{Program: os.Args[0]}
	for _, name := range []string{"config", "brokers", GroupIDFlag.Name, "set"} {
		if f := c.Flags().Lookup(name); f.Changed {
			line.Flags = append(line.Flags, FlagArgs(f)...)
		}
	}
	return line
}
