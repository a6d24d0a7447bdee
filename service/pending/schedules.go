package pending

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
	"unicode"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/schedules/manage"
)

// Schedules lists the recurring schedules whose runs a filter would match.
type Schedules struct {
	Matched int        `json:"matched"`
	Sample  []Schedule `json:"sample"` // the first matches, by topic and name
	// DeleteCommands are shell commands that delete the matches. A history has none.
	DeleteCommands []string `json:"delete_commands,omitempty"`
	// Deletions are those of the key's schedule. Only a history has them.
	Deletions []manage.Deletion `json:"deletions,omitempty"`
	// NotChecked says why the schedules could not be searched. Matched is then 0.
	NotChecked string `json:"not_checked,omitempty"`
	// Warnings say why matches may be missing, or may have no runs.
	Warnings []string `json:"warnings,omitempty"`
}

func newSchedules(_ context.Context, found *manage.Found, err error) *Schedules {
	s := &Schedules{Sample: []Schedule{}}
	if err != nil {
		s.NotChecked = whyNotChecked(err)
		return s
	}
	s.Matched = found.Matched
	for _, from := range found.Schedules(sampleSize) {
		s.Sample = append(s.Sample, newSchedule(&from))
	}
	if found.Truncated {
		s.Warnings = append(s.Warnings, "more schedules match: the search stopped at "+human.Count(found.Matched))
	}
	if found.Unreadable != "" {
		s.Warnings = append(s.Warnings, found.Unreadable)
	}
	for _, warning := range found.Warnings {
		topic, _, _ := strings.Cut(warning, ":")
		if slices.Contains(found.Topics(), topic) {
			s.Warnings = append(s.Warnings, warning)
		}
	}
	return s
}

// newKeySchedules is newSchedules for a key's history.
func newKeySchedules(ctx context.Context, found *manage.Found, err error) *Schedules {
	s := newSchedules(ctx, found, err)
	if err == nil {
		s.Deletions = found.Deletions()
	}
	return s
}

// AnyEver reports whether a schedule matches, or is known to be deleted. s may be nil.
func (s *Schedules) AnyEver() bool { return s.Any() || s != nil && len(s.Deletions) > 0 }

// Schedule is one of Schedules.
type Schedule struct {
	Topic   string    `json:"topic"`
	Name    string    `json:"name"`
	State   string    `json:"state"` // one of manage.States
	When    string    `json:"when"`
	Target  string    `json:"target,omitempty"`
	NextRun time.Time `json:"next_run,omitzero"` // without jitter, in the schedule's zone
	Problem string    `json:"problem,omitempty"` // why it is invalid
	// Pause is the operator's pause of a paused schedule, or else their last set. It is nil if its producer has paused it.
	Pause *audit.Entry `json:"pause,omitempty"`
}

func newSchedule(from *manage.Schedule) Schedule {
	s := Schedule{Topic: from.Topic, Name: from.Name, State: from.State, When: from.When(), Target: from.Target, Problem: from.Problem, Pause: from.Pause}
	if len(from.NextRuns) > 0 {
		s.NextRun = from.NextRuns[0]
	}
	return s
}

// IsPaused reports whether the schedule has no runs until it is resumed.
func (s Schedule) IsPaused() bool { return s.State == "paused" }

// IsMasked reports whether Name only stands for a name that the mask hides.
func (s Schedule) IsMasked() bool { return strings.HasPrefix(s.Name, "<masked") }

// PauseLabel returns the words that go before the author of s.Pause.
func (s Schedule) PauseLabel() string {
	if s.Pause.Action == manage.Pause {
		return "paused"
	}
	return "paused, and last set"
}

// Any reports whether a schedule matches. s may be nil.
func (s *Schedules) Any() bool { return s != nil && s.Matched > 0 }

// IsEmpty reports whether there is nothing to tell the user: no match, deletion, failure or warning. s may be nil.
func (s *Schedules) IsEmpty() bool {
	return s == nil || s.Matched+len(s.Deletions)+len(s.Warnings) == 0 && s.NotChecked == ""
}

// More counts the matches that are not in Sample.
func (s *Schedules) More() int { return s.Matched - len(s.Sample) }

// CommandLine says how the user runs the scheduler's commands.
type CommandLine struct {
	Program string
	Flags   []string // the words that choose the configuration
}

// DefaultCommandLine suits a shell in which the scheduler finds its configuration file without a flag.
var DefaultCommandLine = CommandLine{Program: "scheduler"}

func (c CommandLine) deleteSchedules(topic string, selection ...string) string {
	return c.schedules("delete", append([]string{"--topic", topic}, selection...))
}

// ListSchedules returns the command that lists the schedules that f selects.
func (c CommandLine) ListSchedules(f *Filter) string { return c.schedules("list", filterFlags(f)) }

func (c CommandLine) schedules(action string, args []string) string {
	return c.Command("schedules", action, args...)
}

// Command returns a subcommand with its arguments, quoted for a shell.
func (c CommandLine) Command(group, action string, args ...string) string {
	words := slices.Concat([]string{c.Program, group, action}, c.Flags, args)
	for i := range words {
		words[i] = notation.ShellQuote(words[i])
	}
	return strings.Join(words, " ")
}

// SearchSchedules starts to look for the schedules that go on after a cancel. It searches only for a cancel by key or by content,
// and ignores the due range. The caller must call Stop.
func (p *Plan) SearchSchedules(ctx context.Context, cfg *config.Config, line CommandLine) *Search[Schedules] {
	c := &p.change
	if c.Action != Cancel {
		return nil
	}
	return searchSchedules(ctx, cfg, p.unlisted, *cmp.Or(c.Search, &c.Filter), line)
}

// NamesSchedules reports whether the answer to a search with this filter names the matching schedules.
func (f *Filter) NamesSchedules() bool { return f.Key != nil || !f.Content.IsEmpty() }

// maxListedSchedules is how many matching schedules a listing counts. Parsing 100,000 would take far longer than the listing.
const maxListedSchedules = 1000

// SearchSchedules is like Plan.SearchSchedules, for a listing.
func (s *Service) SearchSchedules(ctx context.Context, f Filter, line CommandLine) *Search[Schedules] {
	f.maxSchedules = maxListedSchedules
	unlisted := func(ctx context.Context) error {
		sources, all, _ := s.sourceTopics(ctx, &f) // The listing reports that error.
		return s.checkUnlisted(sources, all)(ctx)
	}
	return searchSchedules(ctx, s.config, unlisted, f, line)
}

func searchSchedules(ctx context.Context, c *config.Config, unlisted unlistedCheck, f Filter, line CommandLine) *Search[Schedules] {
	if !f.NamesSchedules() {
		return nil
	}
	return startSearch(ctx, c, unlisted, f, func(ctx context.Context, found *manage.Found, err error) *Schedules {
		s := newSchedules(ctx, found, err)
		if s.Any() {
			s.DeleteCommands = line.deleteCommands(&f, found.Topics(), s.Sample)
		}
		return s
	})
}

// deleteCommands returns a command for each topic with a match. For a key, or a filter that cannot be copied from a terminal, it
// returns one for each schedule of the sample instead.
func (c CommandLine) deleteCommands(f *Filter, topics []string, sample []Schedule) (commands []string) {
	flags := filterFlags(f)
	canBeCopied := !strings.ContainsFunc(strings.Join(flags, ""), func(c rune) bool { return !unicode.IsPrint(c) })
	byName := f.Key != nil && !slices.ContainsFunc(sample, Schedule.IsMasked)
	if canBeCopied && !byName {
		for _, topic := range topics {
			commands = append(commands, c.deleteSchedules(topic, flags...))
		}
		return commands
	}
	for _, s := range sample {
		if !s.IsMasked() {
			commands = append(commands, c.deleteSchedules(s.Topic, nameArgument(s.Name)...))
		}
	}
	return commands
}

// filterFlags returns the flags of schedules list and delete that select what f does.
func filterFlags(f *Filter) (words []string) {
	add := func(flag string, values ...string) {
		for _, value := range values {
			words = append(words, flag, value)
		}
	}
	if f.Key != nil {
		add("--key", notation.FormatKey(f.Key))
	}
	add("--header", f.Content.Headers...)
	add("--field", f.Content.Fields...)
	if f.Content.Payload != "" {
		add("--payload", f.Content.Payload)
	}
	add("--target", f.Targets...)
	return words
}

func nameArgument(name string) []string {
	if strings.HasPrefix(name, "-") {
		return []string{"--", name}
	}
	return []string{name}
}
