package command

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"delay-scheduler/internal/base/acl"
)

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

// similar reports whether one name contains the other. Very short names would match by chance.
func similar(a, b string) bool {
	if min(len(a), len(b)) < 3 {
		return false
	}
	return strings.Contains(a, b) || strings.Contains(b, a)
}

// unexpectedArgument returns the error for an argument of a command that takes only flags.
func unexpectedArgument(c *cobra.Command, arg string) error {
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
