package cli

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
)

func newConfig() *cobra.Command {
	c := command.Group(&cobra.Command{
		Use:   "config",
		Short: "Write a first configuration file (init), or show and validate one",
		Example: `  scheduler config init --topic orders --consumer-group billing > scheduler.yaml
  scheduler config validate -c scheduler.yaml
  scheduler config show -c scheduler.yaml`,
	})
	c.AddCommand(newConfigInit(), newConfigDefault(), newConfigValidate(), newConfigShow())
	return c
}

func newConfigDefault() *cobra.Command {
	return &cobra.Command{
		Use:     "default",
		Short:   "Print a configuration file with every key, its description and its default",
		Example: "  scheduler config default > all-keys.yaml",
		Args:    command.Args(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprint(c.OutOrStdout(), config.DefaultYAML())
			return err
		},
	}
}

func newConfigValidate() *cobra.Command {
	c := &cobra.Command{
		Use:   "validate",
		Short: "Report all errors in a configuration",
		Long: `Report all errors in a configuration, one per line, and exit with 2 if there are any. Settings that
are valid but probably unintended give a warning or a note, and exit code 0. No broker is contacted.`,
		Example: "  scheduler config validate -c scheduler.yaml",
		Args:    command.Args(cobra.NoArgs),
	}
	s := command.ConfigFlags(c).TopicFlag()
	c.RunE = func(*cobra.Command, []string) error {
		cfg, err := s.LoadToRun()
		if err != nil {
			return err
		}
		name := cmp.Or(s.File, "the configuration without a file")
		command.Warn(c, cfg.Warnings()...)
		for _, note := range admin.SourceKindNotes(cfg, nil) {
			fmt.Fprintf(c.ErrOrStderr(), "note: %s: %s; %s\n", note.Subject, note.Found, note.Do)
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s is valid\n", name)
		return err
	}
	return c
}

func newConfigShow() *cobra.Command {
	c := &cobra.Command{
		Use:   "show",
		Short: "Print the effective configuration",
		Long: `Print the configuration merged from flags, environment, file and defaults. Secrets are
redacted, so the output cannot replace the file.`,
		Example: `  scheduler config show -c scheduler.yaml
  SCHEDULER_GROUP_ID=other scheduler config show`,
		Args: command.Args(cobra.NoArgs),
	}
	s := command.ConfigFlags(c).TopicFlag()
	c.RunE = func(*cobra.Command, []string) error {
		cfg, err := s.LoadChosen()
		if err != nil {
			return err
		}
		command.Warn(c, cfg.LoadWarnings()...)
		_, err = fmt.Fprint(c.OutOrStdout(), cfg.Show())
		return err
	}
	return c
}
