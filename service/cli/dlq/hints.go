package dlq

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
)

// backendFlagNames lists the flags that are copied into the commands that the output suggests.
var backendFlagNames = []string{"config", "brokers", "set", "server", "scan"}

// commandLine returns a dlq command for the user to paste. It repeats the current command's connection flags, such as --brokers.
func (d *backendFlags) commandLine(words ...string) string {
	words = slices.Concat([]string{os.Args[0], "dlq"}, words, d.givenFlags(backendFlagNames...))
	for i := range words {
		words[i] = notation.ShellQuote(words[i])
	}
	return strings.Join(words, " ")
}

// givenFlags returns the arguments that repeat those of the named flags that the user gave.
func (d *backendFlags) givenFlags(names ...string) (words []string) {
	for _, name := range names {
		if f := d.flags.Lookup(name); f != nil && f.Changed {
			words = append(words, command.FlagArgs(f)...)
		}
	}
	return words
}

// replayCommandLine returns a "dlq replay" command for the user to paste. The parameter before says that the records were already
// replayed or closed, which adds --again. A replay with --scan always gets --again.
func (d *backendFlags) replayCommandLine(selection []string, before bool) string {
	words := append([]string{"replay"}, selection...)
	if d.o.Scan || before {
		words = append(words, "--again")
	}
	return d.commandLine(words...)
}

func (d *backendFlags) groupsHint() string {
	return d.commandLine("groups", "--all") + " lists all error groups"
}

func (d *backendFlags) replaysHint() string { return d.commandLine("replays") + " lists the replays" }

func printSteps(w io.Writer, steps [][2]string) error {
	width := 0
	for _, s := range steps {
		width = max(width, len(s[0]))
	}
	for _, s := range steps {
		if _, err := fmt.Fprintf(w, "  %-*s  %s\n", width, s[0], terminal.Escape(s[1])); err != nil {
			return err
		}
	}
	return nil
}

// printNoMatch describes an empty result and suggests what to try.
func (d *backendFlags) printNoMatch(w io.Writer, nothing string, f *deadletter.Filter, resolvedHidden bool) error {
	where := "in the store"
	switch {
	case d.o.Scan:
		where = "in the topics"
	case d.o.Server != "":
		where = "in the store of " + d.o.Server
	}
	fmt.Fprintf(w, "%s %s: looked for %s.\n", nothing, where, terminal.Escape(describeFilter(f)))
	var hints []string
	if d.ingest.Warning() != "" {
		hints = append(hints, "The store may be incomplete: see the warning on standard error.")
	}
	if !selectsAll(f) {
		hints = append(hints, "Try fewer filters or a longer period (--since 7d).")
	}
	if resolvedHidden {
		hints = append(hints, "Resolved groups are shown with --all.")
	}
	if !resolvedHidden && !selectsAll(f) {
		hints = append(hints, d.groupsHint())
	}
	if !d.o.Scan {
		hints = append(hints, "The DLQ service fills the store (scheduler dlq run, or dead_letters.enabled); --scan reads the topics directly.")
	}
	return terminal.Lines(w, hints...)
}
