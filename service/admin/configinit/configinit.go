// Package configinit writes the first configuration file of a service, for "scheduler config init". It has no state.
//
// config.LoadChosen gives the same topics and group to a service without a file.
package configinit

import (
	_ "embed"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/template"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/yamltext"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

//go:embed scheduler.yaml.tmpl
var fileTemplate string

// MaxDelay is the max_delay of a new installation's delay topics. The built-in default is lower, so that an upgrade changes no rule.
const MaxDelay = 1830 * 24 * time.Hour

// The memory settings of a sidecar. The template says how many records they hold.
const (
	sidecarBudget   = 37 << 20
	sidecarInFlight = 8 << 20
)

// Options describe a service. The lists must have no repeated values.
type Options struct {
	Brokers []string
	// Topics are the business topics.
	Topics []string
	// ConsumerGroups appear only in NextSteps. The settings allow every group, because a member with another team's file, or
	// an older one, would dead-letter the retries of a group that it does not know.
	ConsumerGroups []string
	// GroupID is the scheduler's group. Empty means the first topic's name with "-scheduler".
	GroupID string
	// Schedules adds the schedule topic of each business topic.
	Schedules bool
}

// File returns the configuration, followed by NextSteps. The error joins one error for each invalid option.
func File(o Options) (string, error) {
	if err := o.check(); err != nil {
		return "", err
	}
	t, err := template.New("").Funcs(template.FuncMap{"quote": yamltext.Quote, "list": list}).Parse(fileTemplate)
	if err != nil {
		return "", fmt.Errorf("parse the configuration's template: %w", err)
	}
	var text strings.Builder
	if err := t.Execute(&text, o.values()); err != nil {
		return "", fmt.Errorf("write the configuration: %w", err)
	}
	text.WriteString("\n")
	for line := range strings.Lines(NextSteps(o)) {
		text.WriteString("# " + line)
	}
	return text.String(), nil
}

// NextSteps returns the commands that start a scheduler with the file. Names that File accepts need no shell quotes.
func NextSteps(o Options) string {
	create := []string{"scheduler topics create -c scheduler.yaml"}
	for _, topic := range o.Topics {
		create = append(create, "--topic", topic)
	}
	for _, group := range o.ConsumerGroups {
		create = append(create, "--consumer-group", group)
	}
	var text strings.Builder
	fmt.Fprintln(&text, "With this file as scheduler.yaml, run the commands below.")
	fmt.Fprintf(&text, "If %s does not exist yet, add to the first: --partitions 12 --replication 3 (1 on a single broker).\n", strings.Join(o.Topics, " or "))
	if len(o.ConsumerGroups) == 0 {
		fmt.Fprintln(&text, "If a consumer retries, add --consumer-group GROUP to the first, or its retries will not arrive.")
	}
	if o.Schedules {
		v := o.values()
		fmt.Fprintf(&text, "Give the process %d MiB of memory. That includes %d MiB for schedules at their limits.\n", v.ContainerMiB, v.SchedulesMiB)
	}
	fmt.Fprintf(&text, "  %s --yes\n", strings.Join(create, " "))
	fmt.Fprintln(&text, "  scheduler check -c scheduler.yaml")
	fmt.Fprintln(&text, "  scheduler run -c scheduler.yaml")
	return text.String()
}

// values fill the template.
type values struct {
	GroupID          string
	FirstTopic       string
	MaxDelay         string
	Brokers          []string
	DelayTopics      []string
	RetryTopics      []string
	DeadLetterTopics []string
	ScheduleTopics   []string
	Targets          []string
	Memory           config.Memory
	ContainerMiB     int64
	SchedulesMiB     int64
}

func (o Options) values() values {
	v := values{GroupID: o.groupID(), FirstTopic: o.Topics[0], MaxDelay: preflight.Long(MaxDelay), Brokers: o.Brokers}
	for _, topic := range o.Topics {
		layout := delay.DefaultLayout(topic)
		v.DelayTopics = append(v.DelayTopics, layout.Delay...)
		v.RetryTopics = append(v.RetryTopics, layout.Retry...)
		v.DeadLetterTopics = append(v.DeadLetterTopics, layout.DeadLetter)
		v.Targets = append(v.Targets, topic, delay.RedeliveryTopic(topic, "*"))
		if o.Schedules {
			v.ScheduleTopics = append(v.ScheduleTopics, topic+config.ScheduleSuffix)
		}
	}
	v.Memory = config.Memory{Budget: sidecarBudget, MaxInFlight: sidecarInFlight}
	sized := &config.Config{Memory: v.Memory, Schedules: config.Schedules{Topics: v.ScheduleTopics}}
	v.ContainerMiB = setup.ContainerLimit(setup.MemoryNeed(sized, 0)+setup.SearchMemory+setup.ScheduleSearchMemory(sized)) >> 20
	v.SchedulesMiB = (setup.ScheduleMemory(sized, 0) + setup.ScheduleSearchMemory(sized)) >> 20
	return v
}

func (o Options) groupID() string {
	if o.GroupID != "" {
		return o.GroupID
	}
	return o.Topics[0] + "-scheduler"
}

func list(items []string) string {
	quoted := make([]string, len(items))
	for i, item := range items {
		quoted[i] = yamltext.Quote(item)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

func (o Options) check() error {
	if len(o.Topics) == 0 {
		return errors.New("name the topic that your consumers read, as in --topic orders --consumer-group billing")
	}
	errs := []error{o.checkGroupID()}
	for _, broker := range o.Brokers {
		errs = append(errs, checkBroker(broker))
	}
	for _, topic := range o.Topics {
		errs = append(errs, o.checkTopic(topic))
	}
	return errors.Join(errs...)
}

var addressCharacters = regexp.MustCompile(`^[\w.:%\[\]-]+$`)

// checkBroker accepts only host:port. A prefix such as SASL_SSL:// needs settings that the file does not have yet.
func checkBroker(broker string) error {
	if strings.Contains(broker, "@") { // Do not print a password.
		return errors.New("--brokers has a user or password: give host:port, and set kafka.properties_file in the file")
	}
	_, err := config.Overridden(map[string]string{"kafka.brokers": broker})
	if err != nil || !addressCharacters.MatchString(broker) {
		return fmt.Errorf("--brokers has %q, must be host:port, such as localhost:9092, with commas between several; for TLS or a login, set kafka.properties_file in the file", broker)
	}
	return nil
}

func (o Options) checkGroupID() error {
	if o.GroupID != "" && !delay.ValidTopic(o.GroupID) {
		return fmt.Errorf("--group-id is %q, must be at most 249 letters, digits, dots, _ and -", o.GroupID)
	}
	if slices.Contains(o.ConsumerGroups, o.groupID()) {
		return fmt.Errorf("the group %q is both the scheduler's and a consumer's: give the scheduler its own with --group-id", o.groupID())
	}
	return nil
}

// CheckTopic returns an error unless topic can be a business topic. The error names origin, a flag or a variable.
func CheckTopic(origin, topic string) error {
	business, _ := delay.Locate(topic)
	business = strings.TrimSuffix(business, delay.DeadLetterTopic(""))
	switch {
	case !delay.ValidTopic(topic), strings.HasPrefix(topic, "__"):
		return fmt.Errorf("%s is %q, must be one topic's name: at most 249 letters, digits, dots, _ and -, without __ in front; put commas between several", origin, topic)
	case business != topic:
		return fmt.Errorf("%s is %q, which is a delay, retry or dead-letter topic: name the one that your consumers read, such as %q", origin, topic, business)
	case !delay.ValidGlob(delay.RedeliveryTopic(topic, "*")):
		return fmt.Errorf("%s is %q, which is too long to derive topic names from: write the file yourself, with sources[].business_topic", origin, topic)
	}
	return nil
}

func (o Options) checkTopic(topic string) error {
	if err := CheckTopic("--topic", topic); err != nil {
		return err
	}
	if business, ok := strings.CutSuffix(topic, config.ScheduleSuffix); ok && o.Schedules && slices.Contains(o.Topics, business) {
		return fmt.Errorf("--topic is %q, which --schedules makes the schedule topic of %q: name only the topics that your consumers read", topic, business)
	}
	for _, group := range o.ConsumerGroups {
		redelivery := preflight.Redelivery{Group: group, Topic: delay.RedeliveryTopic(topic, group)}
		if err := redelivery.Check(); err != nil {
			return fmt.Errorf("--consumer-group: %w", err)
		}
	}
	return nil
}
