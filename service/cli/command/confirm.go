package command

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"delay-scheduler/service/cli/terminal"
)

// Ask asks a yes-or-no question. It returns a usage error if in is not a terminal.
func Ask(in io.Reader, out io.Writer, question string) (bool, error) {
	if !terminal.IsTerminal(in) {
		return false, Usagef("cannot ask for confirmation because standard input is not a terminal: pass --yes")
	}
	fmt.Fprintf(out, "%s [y/N] ", question)
	var answer string
	if _, err := fmt.Fscanln(in, &answer); err != nil {
		return false, nil //nolint:nilerr // an empty line is a no
	}
	return strings.EqualFold(answer, "y") || strings.EqualFold(answer, "yes"), nil
}

// Confirm asks on stderr and returns an error unless the answer is yes.
func Confirm(c *cobra.Command, question string) error {
	yes, err := Ask(c.InOrStdin(), c.ErrOrStderr(), question)
	if err == nil && !yes {
		err = errors.New("nothing was changed")
	}
	return err
}

// ConfirmPlan asks the user to confirm the changes that the command has printed. If the answer is not yes, it prints the text in
// declined and returns ErrReported.
func ConfirmPlan(in io.Reader, view io.Writer, question, declined string) error {
	yes, err := Ask(in, view, question)
	if err == nil && !yes {
		fmt.Fprintln(view, declined)
		return ErrReported
	}
	return err
}
