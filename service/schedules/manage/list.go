package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/figures"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/recordview"
)

// shownRuns is how many upcoming runs are listed in a preview or a detail view.
const shownRuns = 5

// States lists the values of Schedule.State.
var States = []string{"active", "paused", "ended", "invalid"}

// Suspect in Query.States selects the schedules, in any state, that may run at other times than their authors meant.
const Suspect = "suspect"

// Schedule describes one schedule.
type Schedule struct {
	Topic     string `json:"topic"`
	Name      string `json:"name"` // as notation.FormatKey prints it
	Partition int32  `json:"partition"`
	// AlsoIn lists other partitions that have a schedule with this name. Each partition runs its own, so the runs are
	// duplicated.
	AlsoIn  []int32   `json:"also_in,omitempty"`
	State   string    `json:"state"`
	Problem string    `json:"problem,omitempty"` // why it is invalid
	Warning string    `json:"warning,omitempty"` // why its cron expression may not mean what its author meant
	Target  string    `json:"target,omitempty"`
	Cron    string    `json:"cron,omitempty"`
	Words   string    `json:"words,omitempty"` // the cron expression or the calendar interval in words
	Every   string    `json:"every,omitempty"`
	Zone    string    `json:"zone"`
	Start   time.Time `json:"start,omitzero"`
	End     time.Time `json:"end,omitzero"`
	Missed  string    `json:"missed"`
	Jitter  string    `json:"jitter,omitempty"`
	File    string    `json:"file,omitempty"` // the applied file whose prune would delete it
	// LastRun and NextRuns are the scheduled times, without jitter, in the schedule's zone.
	LastRun  time.Time   `json:"last_run,omitzero"`
	NextRuns []time.Time `json:"next_runs,omitempty"`
	Skipped  int64       `json:"skipped"` // runs skipped during the last spec.MaxDowntimes scheduler outages
	// LastRunUnknown is true if LastRun is not set, but the schedule may have run.
	LastRunUnknown bool `json:"last_run_unknown,omitempty"`
	// Pause says who paused the schedule, when and why. It is nil unless an operator did.
	Pause *audit.Entry `json:"pause,omitempty"`
	// RefusedChange is set if the last change was invalid. The other fields then describe the last valid version, which goes on.
	RefusedChange *RefusedChange `json:"refused_change,omitempty"`

	// Value, Headers and Changes are set only by Show. dead_letters.mask is applied to the value and headers.
	Value   *recordview.Shown  `json:"value,omitempty"`
	Headers []recordview.Shown `json:"headers,omitempty"`
	Changes []audit.Entry      `json:"changes,omitempty"`

	firstAge time.Duration
}

// RefusedChange is an invalid change of a schedule.
type RefusedChange struct {
	At      time.Time `json:"at"`
	Problem string    `json:"problem"`
}

// String implements fmt.Stringer.
func (r *RefusedChange) String() string {
	return "its change of " + r.At.Format(runLayout) + " was refused: " + r.Problem
}

// refusedChange returns the refused change that came after v, or nil.
func (t *topic) refusedChange(v *version) *spec.RefusedChange {
	return t.partitions[v.partition].ledger.RefusedChange(v.Name)
}

// When returns the cron expression with its zone, or the interval, as text for the user.
func (s Schedule) When() string {
	switch {
	case s.Cron != "":
		return s.Cron + " (" + s.Zone + ")"
	case s.Every != "" && s.Words != "": // Days and months are counted in the zone.
		return "every " + s.Every + " (" + s.Zone + ")"
	case s.Every != "":
		return "every " + s.Every
	}
	return "-"
}

// Query selects schedules. Empty fields select all.
type Query struct {
	Topic, Text string
	States      []string
	Selection   Selection
	After       string // Listing.Next of the previous page
	Limit       int
}

// Listing is one page of schedules, by topic and name.
type Listing struct {
	Schedules      []Schedule     `json:"schedules"`
	Matched        int            `json:"matched"`
	States         map[string]int `json:"states"`                    // the number of schedules in each state, ignoring Query.States
	Suspect        int            `json:"suspect,omitempty"`         // the number of suspect schedules, likewise
	RefusedChanges int            `json:"refused_changes,omitempty"` // the number of schedules with a refused change, likewise
	Next           string         `json:"next,omitempty"`
	Warnings       []string       `json:"warnings,omitempty"`

	NearLimit []figures.Schedules `json:"-"` // for scheduler check; empty with a Query.Selection
	Topics    []string            `json:"-"` // those with a match, on any page
}

// Count returns how many schedules a state selects in Query.States.
func (l *Listing) Count(state string) int {
	if state == Invalid {
		return l.States[state] + l.RefusedChanges
	}
	return l.States[state]
}

// List returns the schedules that match q, each with its next run.
func (s *Service) List(ctx context.Context, q Query) (*Listing, error) {
	states := notation.Split(strings.ToLower(strings.Join(q.States, ",")))
	for _, state := range states {
		if state != Suspect && !slices.Contains(States, state) {
			return nil, invalidf("the state %.40q is unknown: want %s or %s", state, strings.Join(States, ", "), Suspect)
		}
	}
	sel, err := s.compileUnlessEmpty(q.Selection)
	if err != nil {
		return nil, err
	}
	topics, _, err := s.topics(ctx, q.Topic)
	if err != nil {
		return nil, err
	}
	l := &Listing{Schedules: []Schedule{}, States: map[string]int{}}
	text := strings.ToLower(q.Text)
	if len(topics) == 0 {
		l.Warnings = []string{"no schedule topic exists: " + createTopic}
	}
	afterTopic, afterName, _ := strings.Cut(q.After, "/")
	for _, info := range topics {
		t, err := s.load(ctx, info, sel, keepNone)
		if err != nil {
			return nil, err
		}
		now := wall.Now().UnixMilli()
		l.Warnings = append(l.Warnings, t.warnings...)
		if sel == nil {
			l.NearLimit = append(l.NearLimit, t.nearLimit(now)...)
		}
		for _, row := range s.sorted(t, text) {
			found := t.find(row.name)
			state := found[0].state(now)
			l.States[state]++
			selected := len(states) == 0 || slices.Contains(states, state)
			if found[0].timing.Suspect() {
				l.Suspect++
				selected = selected || slices.Contains(states, Suspect)
			}
			if t.refusedChange(found[0]) != nil {
				l.RefusedChanges++
				selected = selected || slices.Contains(states, Invalid)
			}
			if !selected {
				continue
			}
			l.Matched++
			if !slices.Contains(l.Topics, t.name) {
				l.Topics = append(l.Topics, t.name)
			}
			switch {
			case cmp.Or(strings.Compare(t.name, afterTopic), strings.Compare(row.printed, afterName)) <= 0:
			case q.Limit == 0 || len(l.Schedules) < q.Limit:
				l.Schedules = append(l.Schedules, s.describe(t, found, now, 1))
			case l.Next == "":
				l.Next = l.Schedules[q.Limit-1].Topic + "/" + l.Schedules[q.Limit-1].Name
			}
		}
	}
	l.Warnings = append(l.Warnings, sel.notes()...)
	return l, nil
}

type row struct{ printed, name string }

// sorted returns the topic's schedules whose names contain text, sorted by name. It uses the names as displayed, after
// masking, so that neither a search nor a page link reveals a masked name.
func (s *Service) sorted(t *topic, text string) (rows []row) {
	for _, name := range t.names() {
		if printed := s.printed(t.find(name)[0]); strings.Contains(strings.ToLower(printed), text) {
			rows = append(rows, row{printed, name})
		}
	}
	slices.SortFunc(rows, func(a, b row) int { return strings.Compare(a.printed, b.printed) })
	return rows
}

func (s *Service) printed(v *version) string { return s.printedName(v.Name, v.partition, v.offset) }

func (s *Service) printedName(name string, partition int32, offset int64) string {
	if s.mask != nil {
		if key, _, _ := recordview.Show(s.mask, &delay.Record{Key: []byte(name)}); key.Masked || key.Cut && key.Form == recordview.FormJSON {
			return fmt.Sprintf("<masked %d/%d>", partition, offset)
		}
	}
	return notation.FormatKey([]byte(name))
}

// Detail is one schedule with its content.
type Detail struct {
	Schedule Schedule `json:"schedule"`
	Warnings []string `json:"warnings,omitempty"`

	draft   Form
	version string
}

// Show returns one schedule. printed is its name as List shows it.
func (s *Service) Show(ctx context.Context, topic, printed string) (*Detail, error) {
	info, _, err := s.oneTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	name := parseName(printed)
	t, err := s.load(ctx, info, named(name), keepAll)
	if err != nil {
		return nil, err
	}
	found := t.find(name)
	if found == nil {
		return nil, notFound(t, printed)
	}
	d := &Detail{s.describe(t, found, wall.Now().UnixMilli(), shownRuns), t.warnings, s.draft(printed, found[0].record), versionOf(found)}
	rec := *found[0].record
	d.Schedule.Changes = s.maskedChanges(audit.Of(rec.Headers))
	rec.Headers = without(rec.Headers, delay.HeaderDelayChange)
	_, value, headers := recordview.Show(s.mask, &rec)
	d.Schedule.Value = &value
	d.Schedule.Headers = headers
	return d, nil
}

// maskedChanges hides each operator's name and reason if the mask hides any part of it.
func (s *Service) maskedChanges(changes []audit.Entry) []audit.Entry {
	for i := range changes {
		for _, text := range []*string{&changes[i].By, &changes[i].Reason} {
			_, _, shown := recordview.Show(s.mask, &delay.Record{Headers: []delay.Header{{Key: []byte(delay.HeaderDelayChange), Value: []byte(*text)}}})
			if *text != "" && shown[0].Masked {
				*text = "***"
			}
		}
	}
	return changes
}

func parseName(printed string) string { return string(notation.ParseKey(printed).Bytes) }

func notFound(t *topic, printed string) error {
	return httpapi.Mark(fmt.Errorf("%s has no schedule %.100q: see scheduler schedules list", t.name, printed), ErrNotFound)
}

func without(headers []delay.Header, name string) []delay.Header {
	return slices.DeleteFunc(slices.Clone(headers), func(h delay.Header) bool { return string(h.Key) == name })
}

func (v *version) state(now int64) string {
	switch {
	case v.problem != nil:
		return "invalid"
	case v.Paused:
		return "paused"
	case v.End != 0:
		if _, more := v.timing.Next(now); !more {
			return "ended"
		}
	}
	return "active"
}

// describe builds the Schedule for found[0], with up to the given number of runs after now. The rest of found are schedules
// with the same name in other partitions.
func (s *Service) describe(t *topic, found []*version, now int64, runs int) Schedule {
	v := found[0]
	zone, err := calendar.Zone(v.Zone)
	if err != nil {
		zone = time.UTC
	}
	at := func(ms int64) time.Time {
		if ms == 0 {
			return time.Time{}
		}
		return safejson.Time(ms).In(zone)
	}
	d := Schedule{
		Topic: t.name, Name: s.printed(v), Partition: v.partition, State: v.state(now), Target: v.Target, Cron: v.Cron, Every: interval(&v.Definition),
		Zone: cmp.Or(v.Zone, "UTC"), Start: at(v.Start), End: at(v.End), Missed: string(cmp.Or(v.Missed, v.timing.Missed())), Jitter: duration(v.Jitter),
	}
	if file := t.fileOf(v); file.Name != "" {
		d.File = s.fileName(file)
	}
	for _, other := range found[1:] {
		d.AlsoIn = append(d.AlsoIn, other.partition)
	}
	part := t.partitions[v.partition]
	last, skipped := v.history(part.progress, now, s.limits.MaxMissed)
	d.LastRun = at(last)
	d.LastRunUnknown = last == 0 && v.mayHaveUnknownRuns(part.progress)
	d.Skipped = skipped
	if v.problem != nil {
		d.Problem = explainProblem(v.problem.Error(), v.Cron, v.Zone)
	}
	if pause, paused := part.ledger.OperatorsPause(v.Name); paused {
		d.Pause = &s.maskedChanges([]audit.Entry{pause})[0]
	}
	if r := t.refusedChange(v); r != nil {
		d.RefusedChange = &RefusedChange{At: safejson.Time(r.At).In(zone), Problem: explainProblem(r.Problem, r.Cron, r.Zone)}
	}
	d.firstAge = v.firstAge
	d.Words = v.timing.Words()
	if doubt := v.timing.Doubt(); doubt != nil {
		d.Warning = doubt.Text
	}
	if runs > 0 && !t.stopped && v.first.isWaiting(part, now) {
		d.NextRuns = append(d.NextRuns, at(v.first.at))
	}
	next := max(now, v.from)
	more := v.timing != nil && !t.stopped
	for more && len(d.NextRuns) < runs {
		if next, more = v.timing.Next(next); more {
			d.NextRuns = append(d.NextRuns, at(next))
		}
	}
	return d
}

// mayHaveUnknownRuns reports whether compaction, a lost commit or an upgrade may hide runs from history.
func (v *version) mayHaveUnknownRuns(progress *spec.WrittenRuns) bool {
	if v.first != nil && v.first.unsure {
		return true
	}
	commitWasLost := progress != nil && progress.Gap != nil
	if v.forgotten || !commitWasLost {
		return v.forgotten
	}
	return len(v.periods) > 0 && v.periods[0].since < progress.Gap.To
}

// history returns the time of the schedule's last run and the number of skipped runs. It also covers the schedule's earlier
// timing settings, which are in v.periods.
func (v *version) history(progress *spec.WrittenRuns, until int64, maxMissed int) (last, skipped int64) {
	if progress == nil {
		return 0, 0
	}
	last, skipped = v.first.history(progress, maxMissed)
	p := *progress
	p.Downtimes = slices.Clone(p.Downtimes)
	for _, period := range slices.Backward(v.periods) {
		for i := range p.Downtimes {
			p.Downtimes[i].To = min(p.Downtimes[i].To, until)
		}
		if period.timing != nil {
			l, n := p.History(period.timing, period.since, until, maxMissed)
			last = max(last, l)
			skipped += n
		}
		until = min(until, period.since)
	}
	return last, skipped
}

// duration formats d without zero minutes and seconds. It returns "" for 0.
func duration(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}
