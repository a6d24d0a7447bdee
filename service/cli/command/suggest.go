package command

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/base/typo"
)

// maxTypos is the most typos in a name that gets a suggestion.
const maxTypos = 2

// similarFlags returns the flags that may be meant, if err reports an unknown flag.
func similarFlags(c *cobra.Command, err error) (near []string) {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return nil
	}
	given := unknown.GetSpecifiedName()
	if given == "topic" {
		near = existingFlags(c, "source", "target")
	}
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && similar(given, f.Name) {
			near = append(near, "--"+f.Name)
		}
	})
	return near
}

func didYouMean(near []string) string {
	if len(near) == 0 {
		return ""
	}
	return ", did you mean " + strings.Join(near, " or ") + "?"
}

// similar reports whether one name contains the other, or is a typo away from it. Very short names would match by chance.
func similar(a, b string) bool {
	shortest := min(len(a), len(b))
	if shortest < 3 {
		return false
	}
	const lettersPerTypo = 3
	typos := min(shortest/lettersPerTypo, maxTypos)
	return strings.Contains(a, b) || strings.Contains(b, a) || typo.Within(a, b, typos)
}

// similarCommands returns the subcommands of c that may be meant.
func similarCommands(c *cobra.Command, given string) []string {
	var nearest []string
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() && typo.Within(given, sub.Name(), 1) {
			nearest = append(nearest, sub.Name())
		}
	}
	if len(nearest) > 0 {
		return nearest
	}
	c.SuggestionsMinimumDistance = maxTypos
	return c.SuggestionsFor(given)
}

func unknownCommand(c *cobra.Command, given string) error {
	return fmt.Errorf("unknown command %q for %q%s", given, c.CommandPath(), didYouMean(similarCommands(c, given)))
}

// preferUnknownCommand replaces the error for an unknown flag if the subcommand is unknown too. Cobra has then parsed the
// subcommand's flags as those of its parent.
func preferUnknownCommand(root *cobra.Command, args []string, err error) error {
	if _, unknownFlag := errors.AsType[*pflag.NotExistError](err); !unknownFlag {
		return err
	}
	parent, rest, findErr := root.Find(args)
	if findErr != nil || !parent.HasSubCommands() {
		return err
	}
	parent.FParseErrWhitelist.UnknownFlags = true
	if parent.ParseFlags(rest) != nil {
		return err
	}
	words := parent.Flags().Args()
	if len(words) == 0 {
		return err
	}
	// Cobra takes the word after an unknown flag for its value, even if that is the subcommand.
	skipped := rest[:max(slices.Index(rest, words[0]), 0)]
	wasSkipped := func(sub *cobra.Command) bool { return slices.Contains(skipped, sub.Name()) }
	if slices.ContainsFunc(parent.Commands(), wasSkipped) {
		return err
	}
	return cmp.Or(parent.ValidateArgs(words), err)
}

// unexpectedArgument returns the error for an argument of a command that takes only flags.
func unexpectedArgument(c *cobra.Command, arg string) error {
	if len(similarCommands(c, arg)) > 0 {
		return unknownCommand(c, arg)
	}
	flags := existingFlags(c, "topic", "key", "source", "target", "member")
	isYAML := filepath.Ext(arg) == ".yaml" || filepath.Ext(arg) == ".yml"
	if isYAML && c.Flags().Lookup("config") != nil {
		flags = append(existingFlags(c, "file"), "-c")
	}
	if len(flags) == 0 {
		return fmt.Errorf("unexpected argument %q", arg)
	}
	return fmt.Errorf("unexpected argument %q: pass it with a flag, such as %s", arg, strings.Join(flags, " or "))
}

// suggestSelection adds the flag that selects topics to an error that says that ACLs hide some of them.
func suggestSelection(c *cobra.Command, err error) error {
	_, partial := errors.AsType[acl.PartialError](err)
	flags := existingFlags(c, "source", "topic")
	if !partial || len(flags) == 0 {
		return err
	}
	if _, noFilter := c.Flags().Lookup(strings.TrimPrefix(flags[0], "--")).Annotations[choosesSources]; noFilter {
		return err
	}
	return fmt.Errorf("%w, or select only the other topics with %s", err, flags[0])
}

// existingFlags returns those of the names that are flags of c, with their dashes.
func existingFlags(c *cobra.Command, names ...string) (flags []string) {
	for _, name := range names {
		if c.Flags().Lookup(name) != nil {
			flags = append(flags, "--"+name)
		}
	}
	return flags
}
