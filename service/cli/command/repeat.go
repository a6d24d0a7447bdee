package command

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// selectingFlags say what a command acts on. Where such a flag takes one value, a second is an error: pflag would drop the first.
var selectingFlags = []string{
	"topic", "target", "to", "key", "key-hex", "name", "id", "cancel", "file",
	"since", "until", "due-from", "due-before", "text", "payload", "overdue", "precheck",
	"consumer-group", "replay", "died-again", "resume", "member", "from-group", "from-state-topic",
}

// connectionFlags say which installation and users are meant. Wrappers and charts override them by appending a value, and must still
// start, so a second value gets only a note.
var connectionFlags = []string{
	"config", "brokers", "group-id", "instance-id", "server", "url",
	"principal", "app-principal", "dlq-principal", "operator-principal", "msk-cluster", "strimzi-cluster",
}

// recorded is a flag value that remembers each distinct text that it was set to.
type recorded struct {
	pflag.Value

	given []string
}

// Set implements pflag.Value.
func (v *recorded) Set(s string) error {
	if !slices.Contains(v.given, s) {
		v.given = append(v.given, s)
	}
	return v.Value.Set(s)
}

// recordRepeats prepares the flags of c and its subcommands for checkRepeats.
func recordRepeats(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "string" {
			f.Value = &recorded{Value: f.Value}
		}
	})
	for _, sub := range c.Commands() {
		recordRepeats(sub)
	}
}

// checkRepeats refuses or reports the parsed flags that have lost a value to a later one.
func checkRepeats(c *cobra.Command) (err error) {
	c.Flags().Visit(func(f *pflag.Flag) {
		v, ok := f.Value.(*recorded)
		switch {
		case !ok || len(v.given) < 2:
		case slices.Contains(selectingFlags, f.Name):
			err = Usagef("--%s can be given only once, but is %q and %q: remove one, or run the command for each", f.Name, v.given[0], v.given[1])
		case slices.Contains(connectionFlags, f.Name):
			fmt.Fprintf(c.ErrOrStderr(), "note: --%s is repeated, and only its last value is used\n", f.Name)
		}
	})
	return err
}
