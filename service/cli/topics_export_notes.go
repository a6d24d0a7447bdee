package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/notation"
)

// warnings says what applying the export can do to the topics and users that exist.
func (f *exportFlags) warnings(cfg *config.Config) []string {
	warnings := formatWarnings(f.format)
	if cfg.Group.ID == config.Default().Group.ID {
		warnings = append(warnings, "group.id has its default value, so another service that keeps it exports the same users and internal topics. "+
			"With Strimzi or Terraform, one export can then remove the other's ACLs: give a new service its own group.id")
	}
	principal := f.options.Principals.Scheduler
	isPlainName := principal != "" && !strings.Contains(principal, "=")
	if isPlainName && logsInByCertificate(cfg) {
		warnings = append(warnings, "the scheduler logs in with a certificate, so its principal is usually the certificate's subject, and not "+
			principal+": pass it as in --principal User:CN=NAME")
	}
	return warnings
}

func formatWarnings(format string) []string {
	const (
		partitions = "gets more partitions if it has fewer than here. Keys then move, and cancels miss the pending records: " +
			"give its present count with --partitions TOPIC=N"
		settings = "gets these settings and loses all others, and a shorter retention deletes records: compare them first"
	)
	switch format {
	case "strimzi":
		return []string{
			"an existing topic " + partitions,
			"an existing topic " + settings,
			"a KafkaUser replaces its user's ACLs and credentials: for an existing user, copy the ACLs into its own resource",
		}
	case "terraform":
		return []string{
			"if this file replaces an earlier export, Terraform destroys the topics and ACLs that only the earlier one has. " +
				"prevent_destroy does not stop that: repeat the earlier command with your additions, and read the plan",
			"once imported, an existing topic " + partitions,
			"once imported, an existing topic " + settings,
		}
	}
	return nil
}

// commandLine returns a command that repeats c, with the file that it has loaded and without secrets.
func commandLine(c *cobra.Command, file string) string {
	words := []string{c.CommandPath()}
	if file != "" {
		words = append(words, "--config="+notation.ShellQuote(file))
	}
	c.Flags().Visit(func(flag *pflag.Flag) {
		if flag.Name == "config" {
			return
		}
		values := []string{flag.Value.String()}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			key, _, _ := strings.Cut(value, "=")
			if flag.Name == "set" && config.IsSecret(strings.ToLower(key)) {
				value = key + "=SECRET"
			}
			words = append(words, "--"+flag.Name+"="+notation.ShellQuote(value))
		}
	})
	return strings.Join(words, " ")
}
