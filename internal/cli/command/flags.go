package command

import (
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// OutputFlag adds and validates -o, which accepts table, json and the formats in more.
func OutputFlag(c *cobra.Command, to *string, more ...string) {
	programs := strings.Join(append([]string{"json"}, more...), " or ")
	c.Flags().StringVarP(to, "output", "o", "table", "output format: table or "+programs)
	before := c.PreRunE
	c.PreRunE = func(c *cobra.Command, args []string) error {
		if *to != "table" && *to != "json" && !slices.Contains(more, *to) {
			return Usagef("--output is %q, must be table or %s", *to, programs)
		}
		if before != nil {
			return before(c, args)
		}
		return nil
	}
}

// MessageWriter returns where plans and prompts go. With JSON output, stdout has only the result.
func MessageWriter(c *cobra.Command, output string) io.Writer {
	if output == "json" {
		return c.ErrOrStderr()
	}
	return c.OutOrStdout()
}

// FlagArgs converts a flag that was set back to command-line arguments.
func FlagArgs(f *pflag.Flag) (words []string) {
	name, values := "--"+f.Name, []string{f.Value.String()}
	if f.Name == "config" {
		name = "-c"
	}
	if f.Value.Type() == "bool" {
		return []string{name}
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		values = list.GetSlice()
	}
	for _, v := range values {
		words = append(words, name, v)
	}
	return words
}
