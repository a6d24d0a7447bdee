package command

import (
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

func TestBoolFlagKeepsValueWhenTurnedBackIntoArguments(t *testing.T) {
	for given, want := range map[string]string{"--force": "--force", "--force=true": "--force", "--force=false": "--force=false", "--force=0": "--force=false"} {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		flags.Bool("force", false, "")
		require.NoError(t, flags.Parse([]string{given}))
		require.Equal(t, []string{want}, FlagArgs(flags.Lookup("force")), given)
	}
}
