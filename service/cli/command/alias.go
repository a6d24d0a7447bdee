package command

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Alias gives an existing flag a second name, and adds that to its help.
func Alias(c *cobra.Command, name, alias string) {
	c.Flags().Lookup(name).Usage += " (also --" + alias + ")"
	accept(c.Flags(), name, alias)
}

// Spellings lets c and its subcommands accept names that users know from other commands and from Kafka's tools.
func Spellings(c *cobra.Command) {
	fs := c.Flags()
	if f := fs.Lookup("wait"); f != nil && f.Value.Type() == "duration" {
		accept(fs, "wait", "timeout")
	}
	if fs.Lookup("brokers") != nil {
		accept(fs, "brokers", "broker", "bootstrap-server", "bootstrap-servers")
	}
	for _, sub := range c.Commands() {
		Spellings(sub)
	}
}

// accept makes the aliases stand for a flag, except those that are flags themselves.
func accept(fs *pflag.FlagSet, name string, aliases ...string) {
	aliases = slices.DeleteFunc(aliases, func(alias string) bool { return fs.Lookup(alias) != nil })
	earlier := fs.GetNormalizeFunc()
	fs.SetNormalizeFunc(func(fs *pflag.FlagSet, given string) pflag.NormalizedName {
		if slices.Contains(aliases, given) {
			return pflag.NormalizedName(name)
		}
		return earlier(fs, given)
	})
}
