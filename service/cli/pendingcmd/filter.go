package pendingcmd

import (
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingfilter"
)

const filterHelp = `Filters are combined with AND; repeated values with OR. A time is a duration from now (30m, -1h, 1w),
now, ` + command.TimeFormats + ". In a filter, 10:00 means today." + `

Different paths of --field and names of --header are combined with AND. A filter by content never matches
what dead_letters.mask hides, or a value that cannot be decoded.`

// flagNames maps the fields of a pendingfilter.Form to the flag names that error messages show.
var flagNames = map[string]string{
	"sources": "--source", "targets": "--target", "key_hex": "--key-hex", "name": "--name", "delay_id": "--id",
	"due_from": "--due-from", "due_before": "--due-before", "fields": "--field:", "headers": "--header:", "payload": "--payload",
}

type filterFlags struct {
	flags              *pflag.FlagSet
	form               pendingfilter.Form
	dueFrom, dueBefore string
}

func addFilter(c *cobra.Command) *filterFlags {
	f := &filterFlags{flags: c.Flags()}
	f.addPartitions()
	f.flags.StringArrayVar(&f.form.Targets, "target", nil, "target topic; * and ? are wildcards (repeatable, or a,b)")
	f.addIdentity(c)
	command.FilterTimeVar(c, &f.dueFrom, "due-from", "due at or after this time")
	command.FilterTimeVar(c, &f.dueBefore, "due-before", "due before this time")
	f.flags.StringArrayVar(&f.form.Fields, "field", nil, "PATH=VALUE: exact field of a JSON value, such as customer.id=c9 (repeatable)")
	command.PairsVar(c, &f.form.Headers, "header", "exact header, such as tenant=acme (repeatable)")
	command.OptionalVar(c, &f.form.Payload, "payload", "text that the value contains")
	command.NotEmpty(c, "payload")
	return f
}

// addPartitions adds the flags that select the partitions to read.
func (f *filterFlags) addPartitions() {
	f.flags.StringArrayVar(&f.form.Sources, "source", nil, "source topic; * and ? are wildcards (repeatable, or a,b)")
	f.flags.BoolVar(&f.form.KeyPartitionOnly, "key-partition-only", false,
		"read only the key's murmur2 partition; faster, but misses records from other partitioners")
}

// addIdentity adds the flags that find a record by its key, name or delay-id.
func (f *filterFlags) addIdentity(c *cobra.Command) {
	command.KeyFilterFlags(c, &f.form.Key, &f.form.KeyHex)
	command.OptionalVar(c, &f.form.Name, "name", "exact name (header delay-name), written like a key")
	command.OptionalVar(c, &f.form.DelayID, "id", "exact delay-id, which carrying does not change")
}

// identifies reports whether a filter has one of the flags of addIdentity.
func identifies(f *pending.Filter) bool { return f.Key != nil || f.Name != nil || f.ID != nil }

// parse converts the flags to a filter. A flag with an empty value still counts as given. If it were ignored, an unset shell
// variable would make the filter select more records.
func (f *filterFlags) parse(now time.Time) (pending.Filter, error) {
	if f.flags.Changed("due-from") {
		f.form.DueFrom = &f.dueFrom
	}
	if f.flags.Changed("due-before") {
		f.form.DueBefore = &f.dueBefore
	}
	filter, errs := f.form.Parse(now, 0)
	if len(errs) > 0 {
		return filter, command.Usage(errs.Join(flagNames))
	}
	return filter, nil
}

// parseForChange is like parse, for the commands that change records. It refuses a comma-separated list in --target.
// A script may pass one by mistake, and accepting it would cancel or move those targets' records.
func (f *filterFlags) parseForChange(now time.Time) (pending.Filter, error) {
	filter, err := f.parse(now)
	for _, value := range f.form.Targets {
		if items := notation.Split(value); err == nil && items[0] != value {
			return filter, command.Usagef("--target is %q, but a change takes one topic for each flag: write --target %s", value, strings.Join(items, " --target "))
		}
	}
	return filter, err
}
