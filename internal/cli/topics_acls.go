package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"delay-scheduler/app"
	"delay-scheduler/internal/cli/command"
	"delay-scheduler/internal/cli/terminal"
	"delay-scheduler/preflight"
)

func newTopicsACLs() *cobra.Command {
	var (
		o                             app.AccessOptions
		retries                       retryTopicFlags
		principal, properties, output string
	)
	c := &cobra.Command{
		Use:   "acls",
		Short: "Print the minimum ACLs as kafka-acls.sh commands",
		Long: `Print the minimum ACLs that the scheduler needs, as kafka-acls.sh commands for an administrator to
run. Without --topic they cover all configured sources and targets.allow. The cluster is contacted
only to expand patterns that an ACL cannot express, such as *-delay. Nothing is changed.

The ACLs follow the configuration: delivery: exactly-once adds a prefix of transactional ids and
DescribeConfigs on the written topics. carry adds Write and DescribeConfigs on its sources.

Add --pause if you will pause targets: a scheduler without access to the state topic ignores pauses.
--operator prints the ACLs for a user of "pending" and "targets" instead.`,
		Example: `  scheduler topics acls -c scheduler.yaml --principal User:scheduler --topic orders
  scheduler topics acls -c scheduler.yaml --principal User:scheduler --topic orders --group billing --checks
  scheduler topics acls -c scheduler.yaml --principal User:oncall --topic orders --operator
  scheduler topics acls -c scheduler.yaml --principal User:CN=scheduler -o json`,
		Args: command.Args(cobra.NoArgs),
	}
	s := command.ClusterFlags(c)
	c.Flags().StringVar(&principal, "principal", "", "principal to grant access to, such as User:scheduler")
	c.Flags().StringVar(&properties, "command-config", "", "client properties file to include in the printed commands")
	c.Flags().StringArrayVar(&o.Topics, "topic", nil, "business topic or source topic (repeatable; default: all sources)")
	retries.add(c)
	c.Flags().BoolVar(&o.Checks, "checks", false, "include the ACLs for check, stages, offsets accept and the retention margin")
	c.Flags().BoolVar(&o.Pause, "pause", false, "include the state topic, which stores paused targets (implied by targets.limits and targets.state_topic)")
	c.Flags().BoolVar(&o.Operator, "operator", false, "print the ACLs for the pending and targets commands instead of the scheduler's")
	c.Flags().BoolVar(&o.Old, "before-3.0", false, "include IdempotentWrite on the cluster, for brokers older than 3.0")
	command.OutputFlag(c, &output)
	c.RunE = func(c *cobra.Command, _ []string) error {
		kind, name, _ := strings.Cut(principal, ":")
		if kind == "" || name == "" {
			return command.Usagef("--principal is %q, must be a type and a name, such as User:scheduler", principal)
		}
		if o.Operator && o.Checks {
			return command.Usagef("--checks applies to the scheduler's ACLs: run the command once with it and once with --operator")
		}
		cfg, err := s.Load()
		if err != nil {
			return err
		}
		o.Groups = retries.groups
		if o.Ladder, err = retries.parseLadder(); err != nil {
			return command.Usage(err)
		}
		if len(o.Topics) == 0 && len(o.Groups)+len(o.Ladder) > 0 {
			return command.Usagef("--group and --ladder require --topic")
		}
		ctx, cancel := command.Context(c, topicsTimeout)
		defer cancel()
		rules, notes, err := app.Access(ctx, cfg, o)
		if errors.Is(err, app.ErrTopics) {
			err = command.Usage(err)
		}
		if err != nil {
			return err
		}
		brokers := strings.Join(cfg.Kafka.Brokers, ",")
		if output == "json" {
			for _, n := range notes {
				fmt.Fprintln(c.ErrOrStderr(), "note:", terminal.Escape(n))
			}
			return app.EncodeJSON(c.OutOrStdout(), accessOutput(rules, brokers, properties, principal))
		}
		return printRules(c.OutOrStdout(), rules, notes, brokers, properties, principal)
	}
	return c
}

// ruleOutput is a rule with its command.
type ruleOutput struct {
	preflight.AccessRule
	Principal string `json:"principal"`
	Command   string `json:"command"`
}

func accessOutput(rules []preflight.AccessRule, brokers, properties, principal string) []ruleOutput {
	out := make([]ruleOutput, 0, len(rules))
	for _, r := range rules {
		out = append(out, ruleOutput{r, principal, r.Command(brokers, properties, principal)})
	}
	return out
}

// printRules prints a valid shell script, with notes as comments.
func printRules(w io.Writer, rules []preflight.AccessRule, notes []string, brokers, properties, principal string) error {
	why := ""
	for _, r := range rules {
		if r.Why != why {
			why = r.Why
			fmt.Fprintln(w, "# "+why)
		}
		if _, err := fmt.Fprintln(w, r.Command(brokers, properties, principal)); err != nil {
			return err
		}
	}
	for _, n := range notes {
		fmt.Fprintln(w, "# note: "+terminal.Escape(n))
	}
	return nil
}
