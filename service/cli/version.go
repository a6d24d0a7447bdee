package cli

import (
	"encoding/json"
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"delay-scheduler/service/cli/command"
)

// addVersionFlag makes --version print what the version command prints.
func addVersionFlag(root *cobra.Command, version string) {
	root.Version = versionLine(version)
	root.SetVersionTemplate("{{.Version}}\n")
	// Define the flag here: cobra's default version flag also claims -v, which people type for verbose output.
	root.Flags().Bool("version", false, "print the version")
}

func versionLine(version string) string {
	return fmt.Sprintf("scheduler %s (%s, %s/%s)", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

func newVersion(version string) *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  scheduler version\n  scheduler version -o json",
		Args:    command.Args(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			if output == "json" {
				return json.NewEncoder(c.OutOrStdout()).Encode(map[string]string{"version": version, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH})
			}
			_, err := fmt.Fprintln(c.OutOrStdout(), versionLine(version))
			return err
		},
	}
	command.OutputFlag(c, &output)
	return c
}
