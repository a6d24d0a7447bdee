package command

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/notation"
)

// converted wraps a flag value and normalises the user's text before the wrapped value parses it.
type converted struct {
	pflag.Value

	convert func(string) (string, error)
}

// Set implements pflag.Value.
func (v converted) Set(s string) error {
	s, err := v.convert(s)
	if err != nil {
		return err
	}
	return v.Value.Set(s)
}

// Choices makes an existing flag match its choices case-insensitively. The command must reject other values.
func Choices(c *cobra.Command, name string, choices ...string) {
	f := c.Flags().Lookup(name)
	f.Value = converted{f.Value, func(s string) (string, error) { return notation.Choice(s, choices...), nil }}
}

// Durations makes the duration flags of c and its subcommands accept the configuration's syntax, such as 7d.
func Durations(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		if f.DefValue == "0s" {
			f.DefValue = "0" // pflag hides a default of 0s from the help only for its own duration type
		}
		f.Value = converted{f.Value, func(s string) (string, error) {
			d, err := notation.Duration(s)
			if err != nil {
				return "", fmt.Errorf("must be %w", err)
			}
			return d.String(), nil
		}}
	})
	for _, sub := range c.Commands() {
		Durations(sub)
	}
}

// OutputFlag adds and validates -o, which accepts table, json and the formats in more.
func OutputFlag(c *cobra.Command, to *string, more ...string) {
	programs := strings.Join(append([]string{"json"}, more...), " or ")
	c.Flags().StringVarP(to, "output", "o", "table", "output format: table or "+programs)
	Choices(c, "output", append([]string{"table", "json"}, more...)...)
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

// MessageWriter returns the writer for plans and prompts. With JSON output that is stderr, so that stdout has only the
// result.
func MessageWriter(c *cobra.Command, output string) io.Writer {
	if output == "json" {
		return c.ErrOrStderr()
	}
	return c.OutOrStdout()
}

// FlagArgs returns the command-line arguments that would set flag f to its current value. It leaves out secrets.
func FlagArgs(f *pflag.Flag) (words []string) {
	name := "--" + f.Name
	values := []string{f.Value.String()}
	if f.Name == "config" {
		name = "-c"
	}
	if f.Value.Type() == "bool" {
		if values[0] != "true" {
			name += "=" + values[0] // A boolean flag does not take its value from the next argument.
		}
		return []string{name}
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		values = list.GetSlice()
	}
	for _, v := range values {
		if path, _, _ := strings.Cut(v, "="); f.Name == "set" && config.IsSecret(path) {
			v = path + "=***"
		}
		words = append(words, name, v)
	}
	return words
}
