package pendingservice

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingfilter"
	"delay-scheduler/service/schedules/manage"
)

var errNames = httpapi.Mark(errors.New("a schedule's name is a record key, and reading keys needs a token, except on loopback"), ErrUntrusted)

var errScheduleContent = httpapi.Mark(errors.New("a filter by content reveals values and headers, and reading those needs a token, except on loopback"), ErrUntrusted)

// ScheduleFilter is a manage.Selection as the user wrote it. Its fields are read as those of a filter for pending records, so that
// the filter of a cancel also selects the schedules behind the records.
type ScheduleFilter struct {
	Targets []string `json:"targets,omitempty"`
	Key     *string  `json:"key,omitempty"`
	KeyHex  *string  `json:"key_hex,omitempty"`
	Fields  []string `json:"fields,omitempty"`
	Headers []string `json:"headers,omitempty"`
	Payload *string  `json:"payload,omitempty"`
}

// Parse is like pendingfilter.Form.Parse.
func (f *ScheduleFilter) Parse(maxPatterns int) (manage.Selection, notation.FieldErrors) {
	form := pendingfilter.Form{Targets: f.Targets, Key: f.Key, KeyHex: f.KeyHex, Fields: f.Fields, Headers: f.Headers, Payload: f.Payload}
	filter, errs := form.Parse(wall.Now(), maxPatterns)
	selection := manage.Selection{Targets: filter.Targets, Content: filter.Content}
	switch {
	case filter.Key == nil:
	case filter.CutKey:
		errs.Add("key", notation.ErrCutKey)
	case len(filter.Key) == 0:
		errs.Add("key", errors.New("is empty or null: give a schedule's name"))
	default:
		selection.Keys = [][]byte{filter.Key}
	}
	return selection, errs
}

func (s *Service) openSchedules(log *zap.Logger) (*manage.Service, error) {
	return manage.New(s.config, pending.FindRuns, log)
}

// Schedules lists schedules. An untrusted caller gets only their counts.
func (s *Service) Schedules(ctx context.Context, c Caller, q manage.Query) (*manage.Listing, error) {
	if !c.Trusted && (q.Text+q.After != "" || q.Selection.Keys != nil) {
		return nil, errNames
	}
	if !c.Trusted && !q.Selection.Content.IsEmpty() {
		return nil, errScheduleContent
	}
	use := func(ctx context.Context, service *manage.Service) (*manage.Listing, error) {
		list, err := service.List(ctx, q)
		if err == nil && !c.Trusted {
			list.Schedules = []manage.Schedule{}
			list.Next = ""
			list.Warnings = append(list.Warnings, "only counts are shown: "+errNames.Error()+": set http.token_file")
		}
		return list, err
	}
	return call[*manage.Service, *manage.Listing]{Caller: c, slots: s.scheduleReads, log: s.log, open: s.openSchedules, use: use}.run(ctx, s)
}

// ForecastRuns is pending.ForecastRuns within the limit for reads of schedules.
func (s *Service) ForecastRuns(ctx context.Context) *pending.Runs {
	if err := s.scheduleReads.acquire(ctx, true, true); err != nil {
		return &pending.Runs{NotChecked: "this process is busy with another read of schedules"}
	}
	defer s.scheduleReads.release()
	return pending.ForecastRuns(ctx, s.config)
}

// Schedule returns one schedule.
func (s *Service) Schedule(ctx context.Context, c Caller, topic, name string) (*manage.Detail, error) {
	if !c.Trusted {
		return nil, errNames
	}
	use := func(ctx context.Context, service *manage.Service) (*manage.Detail, error) {
		return service.Show(ctx, topic, name)
	}
	return call[*manage.Service, *manage.Detail]{Caller: c, slots: s.scheduleReads, log: s.log, open: s.openSchedules, use: use}.run(ctx, s)
}

// ScheduleOverview returns one schedule with its triggers.
func (s *Service) ScheduleOverview(ctx context.Context, c Caller, topic, name string) (*manage.Overview, error) {
	if !c.Trusted {
		return nil, errNames
	}
	use := func(ctx context.Context, service *manage.Service) (*manage.Overview, error) {
		return service.Overview(ctx, topic, name)
	}
	return call[*manage.Service, *manage.Overview]{Caller: c, slots: s.scheduleReads, log: s.log, open: s.openSchedules, use: use}.run(ctx, s)
}

// ChangeSchedules plans a request and, unless it is a dry run, applies it.
func (s *Service) ChangeSchedules(ctx context.Context, c Caller, r manage.Request, dryRun bool) (*manage.Plan, error) {
	if !c.Trusted {
		return nil, errNames
	}
	r.MaxSelected = maxSelectedSchedules
	use := func(ctx context.Context, service *manage.Service) (*manage.Plan, error) {
		plan, err := service.Plan(ctx, r)
		if err == nil && !dryRun {
			err = service.Apply(ctx, plan)
		}
		return plan, err
	}
	change := call[*manage.Service, *manage.Plan]{Caller: c, slots: s.scheduleReads, log: s.log, open: s.openSchedules, use: use}
	if !dryRun {
		change.slots = s.scheduleChanges
		change.log = s.changeLog(c, r.By, false).With(zap.String("action", r.Action), zap.String("reason", r.Reason))
		change.audit = func(log *zap.Logger, p *manage.Plan) {
			var names []string
			for _, done := range p.Changes[:min(len(p.Changes), maxLoggedSchedules)] {
				names = append(names, done.Action+" "+done.Schedule.Name)
			}
			log.Info(finishedMessage, zap.String("topic", p.Topic), zap.Int("changed", len(p.Changes)), zap.Strings("schedules", names))
		}
	}
	return change.run(ctx, s)
}

const (
	maxLoggedSchedules = 20
	// maxSelectedSchedules limits a change by filter. Its plan takes about 6 KB of the scheduler's memory for each schedule,
	// and must fit setup.SearchMemory.
	maxSelectedSchedules = 5_000
)
