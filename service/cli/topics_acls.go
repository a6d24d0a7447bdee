package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/admin/iampolicy"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/cluster/preflight"
)

type aclFlags struct {
	config                             *command.Config
	access                             admin.AccessOptions
	retries                            retryTopicFlags
	principal, properties, msk, output string
}

func newTopicsACLs() *cobra.Command {
	var f aclFlags
	c := &cobra.Command{
		Use:   "acls",
		Short: "Print the minimum ACLs as kafka-acls.sh commands or an IAM policy",
		Long: `Print the minimum ACLs that the scheduler needs, as kafka-acls.sh commands for an administrator to
run. Without --topic they cover all configured sources and targets.allow. The cluster is contacted
only to expand patterns that an ACL cannot express, such as *-delay. Nothing is changed.

Targets get Write. Named targets and prefixes also get Read, so that a crash repeats nothing and
forward.partitioner: auto sees the other producers' keys. Read is never granted on *.

The ACLs follow the configuration: delivery: exactly-once adds a prefix of transactional ids and
DescribeConfigs on the written topics. Sources need Write and DescribeConfigs unless carry is false.
The progress topic needs Create only with group.create_topics. The status topic needs the same ACLs,
unless status.enabled is false. schedules.topics adds the schedule topics, their consumer group, and
Write on the sources that get their runs.

--pause=false leaves out the state topic: a scheduler without access to it ignores pauses.
Add --changes for the whole console and API: cancels, pauses, decisions on held records, and replays
to a source. --operator prints the ACLs for a user of "pending", "targets" and "schedules" instead.
"topics export" prints the topics and the ACLs of all principals at once.

--msk-cluster prints the same access as an IAM policy for Amazon MSK, in JSON.`,
		Example: `  scheduler topics acls -c scheduler.yaml --principal User:scheduler --topic orders
  scheduler topics acls -c scheduler.yaml --principal User:scheduler --topic orders --consumer-group billing --checks
  scheduler topics acls -c scheduler.yaml --principal User:oncall --topic orders --operator
  scheduler topics acls -c scheduler.yaml --principal User:CN=scheduler -o json
  scheduler topics acls -c scheduler.yaml --topic orders --msk-cluster "$CLUSTER_ARN" > policy.json`,
		Args: command.Args(cobra.NoArgs),
	}
	f.config = command.ClusterFlags(c, command.GroupIDFlag)
	c.Flags().StringVar(&f.principal, "principal", "", "principal to grant access to, such as User:scheduler")
	c.Flags().StringVar(&f.properties, "command-config", "", "client properties file to include in the printed commands")
	c.Flags().StringVar(&f.msk, "msk-cluster", "", "print an IAM policy for the Amazon MSK cluster with this ARN, instead of commands for --principal")
	c.Flags().StringArrayVar(&f.access.Topics, "topic", nil, "business topic or source topic (repeatable; default: all sources)")
	f.retries.add(c)
	c.Flags().BoolVar(&f.access.Checks, "checks", false, "include the ACLs for check, stages, offsets accept and the retention margin")
	c.Flags().BoolVar(&f.access.Pause, "pause", true, pauseUsage)
	c.Flags().BoolVar(&f.access.OtherGroups, "other-groups", true, otherGroupsUsage)
	c.Flags().BoolVar(&f.access.Changes, "changes", false, changesUsage)
	c.Flags().BoolVar(&f.access.Operator, "operator", false, "print the ACLs for the pending, targets and schedules commands instead of the scheduler's")
	c.Flags().BoolVar(&f.access.Old, "before-3.0", false, "include IdempotentWrite on the cluster, for brokers older than 3.0")
	command.OutputFlag(c, &f.output)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if c.Flags().Changed("msk-cluster") {
			return f.printPolicy(c)
		}
		return f.printCommands(c)
	}
	return c
}

// rules returns the required ACLs. They are printed either as kafka-acls.sh commands or as an IAM policy.
func (f *aclFlags) rules(c *cobra.Command) (cfg *config.Config, rules []preflight.AccessRule, notes []string, err error) {
	o := f.access
	if o.Operator && o.Checks {
		return nil, nil, nil, command.Usagef("--checks applies to the scheduler's ACLs: run the command once with it and once with --operator")
	}
	if o.Operator && o.Changes {
		return nil, nil, nil, command.Usagef("--changes applies to the scheduler's ACLs: run the command once with it and once with --operator")
	}
	if cfg, err = f.config.LoadForTopics(o.Topics); err != nil {
		return nil, nil, nil, err
	}
	o.Groups = f.retries.groups
	if o.Ladder, err = f.retries.parseLadder(); err != nil {
		return nil, nil, nil, command.Usage(err)
	}
	if len(o.Topics) == 0 && len(o.Groups)+len(o.Ladder) > 0 {
		return nil, nil, nil, command.Usagef("--consumer-group and --ladder require --topic")
	}
	ctx, cancel := command.Context(c, topicsTimeout)
	defer cancel()
	rules, notes, err = admin.Access(ctx, cfg, o)
	if errors.Is(err, admin.ErrTopics) {
		err = command.Usage(err)
	}
	return cfg, rules, notes, err
}

func (f *aclFlags) printCommands(c *cobra.Command) error {
	if kind, name, _ := strings.Cut(f.principal, ":"); kind == "" || name == "" {
		return command.Usagef("--principal is %q, must be a type and a name, such as User:scheduler (for an IAM policy, use --msk-cluster)", f.principal)
	}
	cfg, rules, notes, err := f.rules(c)
	if err != nil {
		return err
	}
	brokers := strings.Join(cfg.Kafka.Brokers, ",")
	if f.output == "json" {
		return encodeWithNotes(c, accessOutput(rules, brokers, f.properties, f.principal), notes)
	}
	return printRules(c.OutOrStdout(), rules, notes, brokers, f.properties, f.principal)
}

func (f *aclFlags) printPolicy(c *cobra.Command) error {
	if f.principal != "" || f.properties != "" {
		return command.Usagef("--principal and --command-config do not apply to --msk-cluster: remove them, and attach the policy to the IAM role")
	}
	cluster, err := iampolicy.ParseCluster(f.msk)
	if err != nil {
		return command.Usagef("--msk-cluster %w", err)
	}
	_, rules, notes, err := f.rules(c)
	if err != nil {
		return err
	}
	policy, err := iampolicy.New(cluster, rules)
	if err != nil {
		return err
	}
	return encodeWithNotes(c, policy, notes)
}

// encodeWithNotes prints v as JSON on standard output, and the notes on standard error.
func encodeWithNotes(c *cobra.Command, v any, notes []string) error {
	printNotes(c, notes)
	return safejson.Encode(c.OutOrStdout(), v)
}

func printNotes(c *cobra.Command, notes []string) {
	for _, n := range notes {
		fmt.Fprintln(c.ErrOrStderr(), "note:", terminal.Escape(n))
	}
}

// ruleOutput is the JSON form of an ACL rule, with the kafka-acls.sh command that grants it.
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

// printRules prints the ACLs as a shell script of kafka-acls.sh commands, with the notes as comments.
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
