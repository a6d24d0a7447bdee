package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/service/http/httpapi"
)

const (
	maxProblems = 50
	// recordOverhead is the bytes added to a record's size for Kafka's record and batch framing, when checking
	// max.message.bytes.
	recordOverhead = 128
)

// The actions of a Request.
const (
	Set     = "set"
	Pause   = "pause"
	Resume  = "resume"
	Trigger = "trigger"
	Delete  = "delete"
	// DeleteEnded deletes all schedules of the topic that have ended.
	DeleteEnded = "delete ended"
)

// create is the Change.Action of a Set for a new schedule.
const create = "create"

// Request asks to set, pause, resume, trigger or delete schedules.
type Request struct {
	Action, Topic string
	Name          string  // the schedule's name as List shows it; for every action but Set and DeleteEnded
	Forms         []*Form // for Set
	// Selection, instead of Name, chooses the schedules to pause, resume or delete. It also narrows DeleteEnded. It must not be empty.
	Selection *Selection
	// MaxSelected, if positive, is the most schedules that Selection may match.
	MaxSelected int
	// Edit, if set, makes Set keep what its only form does not name. Otherwise each form replaces its schedule.
	Edit *Edit
	// File, if set, is the name with which Set marks the schedules. Place, if set, is that file's host and path.
	File, Place string
	// Prune makes Set delete the file's schedules that are not in Forms. AllowEmpty permits a Set with no Forms.
	Prune, AllowEmpty bool
	By, Reason        string
	// Confirmed, if set, is the Plan.Digest of the preview that the user confirmed. Apply refuses any other plan.
	Confirmed string
	// Base, if set, is the Detail.Version from which the only form was filled in. Plan refuses a schedule with another version.
	Base string
	// For makes a Trigger send the planned run of that day, minute or instant, in the schedule's zone.
	For string
	// Force lets Apply write a plan that has NeedsForce.
	Force bool
}

// Change is what happens to one schedule.
type Change struct {
	Action string   `json:"action"`           // "create" or "change" for Set; otherwise Request.Action
	Fields []string `json:"fields,omitempty"` // the fields that differ, if Action is "change"
	// Differences has the old and new values of Fields.
	Differences []Difference `json:"differences,omitempty"`
	// Schedule is the schedule after the change, or before it for a deletion.
	Schedule Schedule `json:"schedule"`
	// For is the scheduled time of the run that Request.For has selected.
	For time.Time `json:"for,omitzero"`
	// StoppedRuns are the first runs that a pause or a deletion is sure to stop.
	StoppedRuns []time.Time `json:"stopped_runs,omitempty"`
	// Remaining is set if runs that are not due yet are sent despite the change.
	Remaining *Remaining `json:"remaining,omitempty"`
	// Waiting counts the due runs that are sent despite the change. A change that stops no runs counts them only if the target is paused.
	Waiting int64 `json:"waiting,omitempty"`

	replaced            []*version
	triggered           *version
	retiming            *retiming
	keepsProducersPause bool
	searched            bool // the sources were searched for its runs
	unsent              unsent
}

// Plan lists the changes of a Request. Service.Apply makes them.
type Plan struct {
	Topic     string    `json:"topic"`
	Changes   []*Change `json:"changes"`
	Unchanged int       `json:"unchanged"`
	Written   bool      `json:"written"`
	Warnings  []string  `json:"warnings,omitempty"`
	// Left describes the schedules that a prune does not delete, by who wrote them.
	Left []string `json:"left,omitempty"`
	// NeedsForce says why Apply refuses the plan without Request.Force.
	NeedsForce []string `json:"needs_force,omitempty"`
	// Confirmation is the Digest of a plan for a selection, a trigger or a deletion.
	Confirmation string `json:"digest,omitempty"`
	// CountIncomplete means that more runs may be sent than Change.Waiting and Change.Remaining say. Warnings says why.
	CountIncomplete bool `json:"count_incomplete,omitempty"`
	// Omitted counts the changes that the HTTP API has left out of Changes.
	Omitted int `json:"omitted,omitempty"`
	// Unreadable counts the schedules that a selection leaves out, because they could not be compared. Warnings says so too.
	Unreadable int `json:"-"`

	request Request
	topic   *topic
	writes  []write
	file    spec.File // the mark of Request.File
	now     int64
	parser  spec.Parser
	warned  int        // the number of warnings about single schedules
	trigger *trigger   // if set, Apply writes its run instead of p.writes
	subject []*version // the schedule that a Trigger or a Delete names

	countedAt time.Time // when countUnsent last ended
}

// write is a record that Apply appends to the schedule topic.
type write struct {
	partition int32
	record    delay.Outgoing
	base      *delay.Record // the schedule's current record, which this one replaces; nil for a new schedule
}

// Plan validates the whole request and works out its changes. It writes nothing.
func (s *Service) Plan(ctx context.Context, r Request) (*Plan, error) {
	if err := audit.Check(r.By, r.Reason); err != nil {
		return nil, invalidf("%w", err)
	}
	if r.Prune {
		r.File = cmp.Or(r.File, Unnamed)
	}
	definitions, wanted, err := r.validate()
	if err != nil {
		return nil, err
	}
	sel, err := s.selectorOf(&r)
	if err != nil {
		return nil, err
	}
	info, exists, err := s.oneTopic(ctx, r.Topic)
	if err != nil {
		return nil, err
	}
	mayChangeAny := r.Prune || r.Action == DeleteEnded || r.Selection != nil
	t, err := s.load(ctx, info, sel, func(name string) bool { return wanted[name] || mayChangeAny })
	if err != nil {
		return nil, err
	}
	if r.Edit != nil {
		if definitions, err = r.completeEdit(t); err != nil {
			return nil, err
		}
	}
	if r.Base != "" && len(definitions) == 1 {
		if current := versionOf(t.find(definitions[0].Name)); current != r.Base {
			return nil, &OutdatedError{Current: current}
		}
	}
	p := &Plan{Topic: t.name, Changes: []*Change{}, request: r, topic: t, now: wall.Now().UnixMilli()}
	switch {
	case r.Selection != nil:
		err = s.planSelected(p, sel)
	case r.Action == DeleteEnded:
		s.planDeleteEnded(p)
	case r.Action == Set:
		var earlier spec.File
		if r.File != "" {
			earlier, p.file = p.identifyFile(wanted)
		}
		if r.Prune { // Plan deletions first: they make room under schedules.max_count and max_bytes.
			s.planPrune(p, earlier, wanted)
		}
		err = s.planForms(p, definitions, exists)
		p.checkRetimings(p.now)
	default:
		err = s.planNamed(ctx, p)
	}
	if err == nil {
		s.listStoppedRuns(p)
		s.countUnsent(ctx, p)
	}
	if n := p.warned - maxProblems; n > 0 {
		t.warnf("%d more warnings about single schedules are not listed", n)
	}
	p.Warnings = t.warnings
	return p, err
}

func (r *Request) validate() (definitions []spec.Definition, wanted map[string]bool, _ error) {
	if r.Action != Set {
		return nil, map[string]bool{parseName(r.Name): true}, nil
	}
	if r.Edit != nil { // Its form is validated once it is complete.
		return nil, map[string]bool{parseName(r.Forms[0].Name): true}, nil
	}
	if err := r.checkFile(); err != nil {
		return nil, nil, err
	}
	if len(r.Forms) == 0 && !r.AllowEmpty {
		return nil, nil, invalidf("there are no schedules to apply: if that is intended, use scheduler schedules apply --allow-empty (allow_empty in the API)")
	}
	var problems []error
	var parser spec.Parser
	wanted = map[string]bool{}
	definitions = make([]spec.Definition, 0, len(r.Forms))
	for i, f := range r.Forms {
		d, err := cmp.Or(f, &Form{}).definitionBy(&parser)
		if err == nil && wanted[d.Name] {
			err = errors.New("the name is used twice: rename one")
		}
		if err != nil {
			problems = append(problems, r.problem(i, err))
		}
		definitions = append(definitions, d)
		wanted[d.Name] = true
	}
	return definitions, wanted, join(problems)
}

func (r *Request) problem(i int, err error) error {
	if f := r.Forms[i]; f != nil && f.Name != "" {
		return fmt.Errorf("schedule %.100q: %w", f.Name, err)
	}
	return fmt.Errorf("schedule number %d: %w", i+1, err)
}

func join(problems []error) error {
	if n := len(problems) - maxProblems; n > 0 {
		problems = append(problems[:maxProblems], fmt.Errorf("and %d more", n))
	}
	return httpapi.Mark(errors.Join(problems...), ErrInvalid)
}

func (s *Service) planForms(p *Plan, definitions []spec.Definition, exists map[string]bool) error {
	source, _ := s.config.ScheduleSource(p.Topic)
	var problems []error
	for i := range definitions {
		d := &definitions[i]
		if err := p.request.Forms[i].inherit(d, p.topic.find(d.Name), &p.parser); err != nil {
			problems = append(problems, p.request.problem(i, err))
			continue
		}
		p.useCalendarDays(p.request.Forms[i], d)
		if !exists[d.Target] {
			exists[d.Target] = true // Warn once.
			p.topic.warnf("the target %s does not exist, or access to it is denied", d.Target)
		}
		err := p.reviewForm(p.request.Forms[i], d)
		if err == nil {
			err = s.planSet(p, p.request.Forms[i], d)
		}
		if s.sources.IsSource(source) {
			if why := s.sources.Of(source).Rules.Refuses(d.Target); why != "" {
				err = fmt.Errorf("%s may not send to %s: %s", source, d.Target, why)
			}
		}
		if err != nil {
			problems = append(problems, p.request.problem(i, err))
		}
	}
	return join(problems)
}

// planSet plans to create or change a schedule. An existing schedule stays in its partition. A new one goes to the partition
// that the Java client's partitioner chooses for its name.
func (s *Service) planSet(p *Plan, f *Form, d *spec.Definition) error {
	out := d.Record(p.Topic)
	found := p.topic.find(d.Name)
	old := &version{partition: delay.Placement{}.Partition(out.Key, int32(len(p.topic.partitions)))}
	change := &Change{Action: create}
	if found != nil {
		old = found[0]
		before := parse(&p.parser, old.record, p.topic.fileOf(old))
		after := parse(&p.parser, recordOf(out), p.fileAfter(old))
		change = &Change{Action: "change", Fields: before.differences(after), replaced: found}
		change.Differences = s.showDifferences(change.Fields, before, after)
		for _, other := range found[1:] {
			p.remove(other)
			change.Fields = append(change.Fields, fmt.Sprintf("deletes its copy in partition %d", other.partition))
		}
		ledger := p.topic.partitions[old.partition].ledger
		producersPause := d.Paused && old.Paused && !ledger.PausedByOperator(d.Name)
		if producersPause && f.Paused != nil {
			change.Fields = append(change.Fields, "takes over the producer's pause")
		}
		if p.topic.refusedChange(old) != nil {
			change.Fields = append(change.Fields, "clears the refused change")
		}
		if change.Fields == nil && old.problem == nil && !ledger.NeedsRepair(d.Name) {
			p.Unchanged++
			return nil
		}
		change.keepsProducersPause = producersPause && f.Paused == nil
	}
	return s.planVersion(p, change, old, out)
}

// planVersion adds to the plan the write of out, which replaces the schedule old. It fails if out is too large,
// invalid or over a limit.
func (s *Service) planVersion(p *Plan, change *Change, old *version, out delay.Outgoing) error {
	size := recordOverhead + len(out.Key) + len(out.Value)
	out = spec.WithFile(p.sign(out, old.record), p.fileAfter(old))
	if change.keepsProducersPause {
		out = spec.KeepProducersPause(out)
	}
	size += delay.HeaderBytes(out.Headers) + 8*len(out.Headers)
	if limit := p.topic.maxRecord; limit > 0 && size > limit {
		return fmt.Errorf("it has %d bytes, and max.message.bytes of %s is %d: shorten the value", size, p.Topic, limit)
	}
	earlier := p.topic.partitions[old.partition].lastRuns[string(out.Key)]
	v, problem := p.simulate(old.partition, out)
	if problem != nil {
		return problem
	}
	v.forgotten = v.forgotten && old.record != nil // A new schedule has had no run.
	if p.request.Action == Set && !v.timing.Equal(old.timing) {
		change.retiming = &retiming{earlier, old, v}
	}
	change.Schedule = s.describe(p.topic, []*version{v}, p.now, shownRuns)
	p.Changes = append(p.Changes, change)
	p.writes = append(p.writes, write{old.partition, out, old.record})
	return nil
}

// simulate applies a record to the loaded topic, as if it had been written.
func (p *Plan) simulate(partition int32, out delay.Outgoing) (*version, error) {
	part := p.topic.partitions[partition]
	rec := recordOf(out)
	rec.Timestamp = p.now
	rec.Offset = part.end
	part.whole = keepNone // The plan has the record already.
	return part.apply(rec)
}

func (s *Service) planDelete(p *Plan, found []*version) {
	p.Changes = append(p.Changes, &Change{Action: Delete, Schedule: s.describe(p.topic, found, p.now, shownRuns), replaced: found})
	for _, v := range found {
		p.remove(v)
	}
}

func (p *Plan) remove(v *version) {
	out := audit.Write(spec.Tombstone(p.Topic, v.Name), p.entry(Delete))
	_, _ = p.simulate(v.partition, out) // A deletion is never refused.
	p.writes = append(p.writes, write{v.partition, out, v.record})
}

// planNamed plans an action on the schedule Request.Name.
func (s *Service) planNamed(ctx context.Context, p *Plan) error {
	r := &p.request
	found := p.topic.find(parseName(r.Name))
	err := s.planAction(p, found)
	if err == nil && r.Action == Trigger && r.For != "" {
		err = s.planFor(ctx, p)
	}
	if err == nil && (r.Action == Trigger || r.Action == Delete) {
		p.subject = found
		p.Confirmation = p.Digest()
	}
	return err
}

func (s *Service) planAction(p *Plan, found []*version) error {
	action := p.request.Action
	switch {
	case found == nil:
		return notFound(p.topic, p.request.Name)
	case action == Delete:
		s.planDelete(p, found)
		return nil
	}
	for _, v := range found {
		if v.problem != nil {
			return invalidf("cannot %s an invalid schedule: %w", action, v.problem)
		}
		if doubt := v.timing.Doubt(); doubt != nil {
			p.warn(cmp.Or(p.request.Name, s.printed(v)), doubt.Text)
		}
		d, _, _ := p.parser.Parse(v.record) // Ignore the error: the record parsed when it was loaded.
		if action == Trigger {
			return s.planTrigger(p, &d, found)
		}
		// A producer's pause is written again as the operator's. So is one that the runner has not repaired.
		ledger := p.topic.partitions[v.partition].ledger
		kept := ledger.PausedByOperator(v.Name) && !ledger.NeedsRepair(v.Name)
		if action == Pause && kept || action == Resume && !d.Paused {
			p.Unchanged++
			continue
		}
		d.Paused = action == Pause
		if err := s.planVersion(p, &Change{Action: action, replaced: []*version{v}}, v, d.Record(p.Topic)); err != nil {
			return invalidf("cannot %s the schedule %.100q: %w", action, s.printed(v), err)
		}
	}
	return nil
}

func (p *Plan) entry(action string) audit.Entry {
	return audit.Entry{Action: action, By: p.request.By, Reason: p.request.Reason, At: time.UnixMilli(p.now)}
}

// sign adds the audit trail (delay-change headers) to the record out. It copies the entries of base, the record that out
// replaces, and appends one that names this action and its operator.
func (p *Plan) sign(out delay.Outgoing, base *delay.Record) delay.Outgoing {
	return audit.Write(out, append(audit.Of(cmp.Or(base, &delay.Record{}).Headers), p.entry(p.request.Action))...)
}

func recordOf(out delay.Outgoing) *delay.Record {
	return &delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers}
}
