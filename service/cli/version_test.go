package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVersionFlagMatchesCommand(t *testing.T) {
	var flag, command strings.Builder
	require.Zero(t, Run(t.Context(), "v1.2.3", []string{"--version"}, nil, &flag, io.Discard))
	require.Zero(t, Run(t.Context(), "v1.2.3", []string{"version"}, nil, &command, io.Discard))
	require.Contains(t, flag.String(), "scheduler v1.2.3 ")
	require.Equal(t, command.String(), flag.String())
}
