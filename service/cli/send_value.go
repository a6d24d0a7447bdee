package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"delay-scheduler/service/cli/terminal"
)

// maxValue is the default of a broker's socket.request.max.bytes.
const maxValue = 100 << 20

// value returns the record's value, from the argument, --file or standard input.
func (f *sendFlags) value(c *cobra.Command, args []string) ([]byte, error) {
	given := len(args)
	for _, is := range []bool{f.nullValue, f.file != ""} {
		if is {
			given++
		}
	}
	switch {
	case given > 1:
		return nil, errors.New("pass only one of a value argument, --file and --null-value")
	case f.nullValue:
		return nil, nil
	case len(args) == 1:
		return []byte(args[0]), nil
	case f.file != "":
		file, err := os.Open(f.file)
		if err != nil {
			return nil, fmt.Errorf("--file: %w", err)
		}
		defer file.Close() //nolint:errcheck // it is only read
		return readValue(file, "--file "+f.file)
	}
	if terminal.IsTerminal(c.InOrStdin()) {
		fmt.Fprintln(c.ErrOrStderr(), "reading the value from standard input; Ctrl-D ends it")
	}
	return readValue(c.InOrStdin(), "standard input")
}

// readValue reads at most maxValue bytes. An empty input gives an empty value, not a null one.
func readValue(r io.Reader, source string) ([]byte, error) {
	value, err := io.ReadAll(io.LimitReader(r, maxValue+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the value from %s: %w", source, err)
	case len(value) > maxValue:
		return nil, fmt.Errorf("the value from %s is larger than %d MiB, and would be one record: send a smaller value, or a reference to it", source, maxValue>>20)
	case value == nil:
		return []byte{}, nil
	}
	return value, nil
}
