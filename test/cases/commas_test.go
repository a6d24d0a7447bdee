package cases

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestF182ListWithoutCommasIsRefusedAndNoMaskedFieldIsShown(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	letter := d.record("pay-dlq", "", text("original-topic", d.topic("pay")), text("dlq-reason", "NON_RETRYABLE"),
		text("last-error-msg", "invalid date of birth: hushError"))
	letter.Value = []byte(`{"card_number":"hushCard","cvc":"hushCode","Date of Birth":"hushDate","total":"twelve"}`)
	d.produce(letter)
	d.filled(1)
	show := func(mask string) (string, error) {
		out, err := d.command("show", d.topic("pay-dlq/0/0"), "--set", "dead_letters.mask="+mask).CombinedOutput()
		return string(out), err
	}

	t.Run("mask", func(t *testing.T) {
		out, err := show("[card_number cvc]")
		require.NotContains(t, out, "hush")
		require.Error(t, err)
		require.Contains(t, out, "commas")
	})
	// The second mask is the one for an upgrade: the last release needs the name with spaces.
	for _, mask := range []string{"[card_number, cvc, date_of_birth]", "[card_number, cvc, Date of Birth, date_of_birth]"} {
		t.Run(mask, func(t *testing.T) {
			out, err := show(mask)
			require.NoError(t, err, out)
			require.Contains(t, out, "twelve")
			require.NotContains(t, out, "hush")
		})
	}
	t.Run("steps", func(t *testing.T) {
		validate := func(steps string) (string, error) {
			file := filepath.Join(t.TempDir(), "scheduler.yaml")
			require.NoError(t, os.WriteFile(file, []byte("sources: [{topics: [orders-retry], retry: {steps: "+steps+"}}]"), 0o600))
			out, err := exec.CommandContext(t.Context(), binary(t), "config", "validate", "-c", file).CombinedOutput()
			return string(out), err
		}
		out, err := validate("[30s 5m 1h]")
		require.Error(t, err, out)
		require.Contains(t, out, "commas")
		out, err = validate("[30s, 1h 30m]")
		require.NoError(t, err, out)
	})
}
