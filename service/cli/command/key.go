package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/cli/terminal"
)

const (
	keyForms    = ": text, hex:ff00, <empty> or <null>"
	keyHexUsage = "like --key, in hexadecimal (6b31 or 0x6b31)"
)

// KeyFilterFlags adds --key and --key-hex to a command that selects records. notation.KeyOf parses their values.
func KeyFilterFlags(c *cobra.Command, text, digits **string) {
	OptionalVar(c, text, "key", "exact record key"+keyForms)
	OptionalVar(c, digits, "key-hex", keyHexUsage)
}

// RecordKey holds --key and --key-hex of a command that builds a record.
type RecordKey struct{ text, digits *string }

// Add adds the flags to c.
func (k *RecordKey) Add(c *cobra.Command) {
	OptionalVar(c, &k.text, "key", "record key"+keyForms+" (default: null)")
	OptionalVar(c, &k.digits, "key-hex", keyHexUsage)
}

// Bytes returns the key, which is nil for a null key.
func (k *RecordKey) Bytes(c *cobra.Command) ([]byte, error) {
	key, err := notation.KeyOf(k.text, k.digits)
	switch {
	case err != nil:
		return nil, fmt.Errorf("--key-hex %w", err)
	case key == nil:
		return nil, nil
	case k.text != nil:
		return RecordBytes(c, "--key", *k.text)
	case key.Cut:
		return nil, fmt.Errorf("--key-hex %w", notation.ErrCutKey)
	}
	return key.Bytes, nil
}

// RecordBytes parses a flag value that becomes a record's key or delay-name. Forms such as hex:ff00 and <null> are decoded. It
// prints a note in that case, because the user may have meant the text itself.
func RecordBytes(c *cobra.Command, flag, text string) ([]byte, error) {
	key := notation.ParseKey(text)
	if key.Cut {
		return nil, fmt.Errorf("%s %w", flag, notation.ErrCutKey)
	}
	if !notation.IsLiteralKey(text) {
		meaning := terminal.Count(len(key.Bytes), "byte")
		if key.Bytes == nil {
			meaning = "null"
		}
		fmt.Fprintf(c.ErrOrStderr(), "note: %s %s is a printed form and stands for %s; for the text itself, pass %[1]s %[4]s\n",
			flag, terminal.Escape(text), meaning, notation.FormatKey([]byte(text)))
	}
	return key.Bytes, nil
}
