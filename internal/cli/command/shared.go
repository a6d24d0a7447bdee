package command

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// YesFlag adds --yes and -y to a command that asks before it changes something.
func YesFlag(c *cobra.Command, to *bool) {
	c.Flags().BoolVarP(to, "yes", "y", false, "do not ask for confirmation")
}

// DryRunFlag adds --dry-run, which every command with YesFlag has. It takes precedence over --yes.
func DryRunFlag(c *cobra.Command, to *bool) {
	c.Flags().BoolVar(to, "dry-run", false, "show what would change, and write nothing")
}

// LimitFlag adds --limit, which is never negative. 0 means no limit.
func LimitFlag(c *cobra.Command, to *int, value int, usage string) {
	c.Flags().IntVar(to, "limit", value, usage+"; 0 means all (also --max)")
	f := c.Flags().Lookup("limit")
	f.Value = converted{f.Value, func(s string) (string, error) {
		if n, err := strconv.ParseInt(s, 0, 0); err != nil || n < 0 {
			return "", errors.New("must be a whole number that is not negative; 0 means all")
		}
		return s, nil
	}}
	Spellings(c)
}

// Spellings adds flag aliases to c and its subcommands: --max for --limit, --timeout for --wait, and --group-id for --group.
// Users can thus type the name that they know from another command.
func Spellings(c *cobra.Command) {
	fs, same := c.Flags(), map[string]string{}
	add := func(spelling, name string) {
		if own, f := fs.Lookup(spelling), fs.Lookup(name); f != nil && (own == nil || own == f) {
			same[spelling] = name
		}
	}
	add("max", "limit")
	if f := fs.Lookup("wait"); f != nil && f.Value.Type() == "duration" {
		add("timeout", "wait")
	}
	if f := fs.Lookup(GroupFlag.Name); f != nil && f.Usage == GroupFlag.help() { // Other commands use --group for an error group or an application's consumer group.
		add("group-id", GroupFlag.Name)
	}
	fs.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if other, found := same[name]; found {
			name = other
		}
		return pflag.NormalizedName(name)
	})
	for _, sub := range c.Commands() {
		Spellings(sub)
	}
}

// NotEmpty makes existing string flags refuse an empty value. Use it for filters: if an empty value meant no filter,
// an unset shell variable would select more records.
func NotEmpty(c *cobra.Command, names ...string) {
	for _, name := range names {
		f := c.Flags().Lookup(name)
		f.Value = converted{f.Value, func(s string) (string, error) {
			if s == "" {
				return "", fmt.Errorf("it is empty: give a value, or remove --%s", name)
			}
			return s, nil
		}}
	}
}

// OnceVar adds a string flag that may be given only once; by default a second value would silently replace the first. *to stays
// nil unless the flag is given.
func OnceVar(c *cobra.Command, to **string, name, usage string) {
	c.Flags().Var(optional{to, true}, name, usage)
}

type optional struct {
	to   **string
	once bool
}

func (v optional) Type() string { return "string" }

func (v optional) String() string {
	if *v.to == nil {
		return ""
	}
	return **v.to
}

func (v optional) Set(s string) error {
	if v.once && *v.to != nil {
		return errors.New("it can be given only once")
	}
	*v.to = &s
	return nil
}
