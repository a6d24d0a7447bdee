package records

import (
	"cmp"
	"crypto/rand"
	"errors"
	"net/http"
	"slices"
	"sync"

	"delay-scheduler/delay"
	"delay-scheduler/service/console/duechart"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pendingapi/pendingservice"
)

const (
	keptRuns = 8 // how many finished changes are kept for their result pages
	// rowsPerOutcome is how many records the result page lists for each outcome, so that a few failures are
	// not lost among many successes.
	rowsPerOutcome = pageSize
)

var (
	progressTemplate = newTemplate("progress")
	resultTemplate   = newTemplate("result")
)

var errUnknownRun = &web.Problem{Status: http.StatusNotFound, Title: "The change was not reached", Err: errors.New(
	"only the process that runs a change can show or stop it, and this request did not reach that process. The change may still be running: " +
		"reload this page. If its process has restarted, search for the records to see their state")}

// run is a cancel, reschedule or release that an operator confirmed and that runs in the background.
type run struct {
	*pendingservice.Run
	*selection

	ID        string
	Confirmed int64 // the number of records that the operator confirmed
}

func (r *run) ended() bool {
	select {
	case <-r.Done():
		return true
	default:
		return false
	}
}

// runs lists the cancels, reschedules and releases that outlasted their HTTP request, so that a page can show their progress. The
// Service limits how many run at once.
type runs struct {
	mu  sync.Mutex
	all []*run // oldest first
}

func (rs *runs) add(r *run) (id string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	excess := len(rs.all) - keptRuns
	rs.all = slices.DeleteFunc(rs.all, func(old *run) bool {
		excess--
		return excess >= 0 && old.ended()
	})
	r.ID = rand.Text()
	rs.all = append(rs.all, r)
	return r.ID
}

func (rs *runs) find(request *web.Request) (*run, error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	i := slices.IndexFunc(rs.all, func(r *run) bool { return r.ID == request.Form.Get("id") })
	switch {
	case !request.Viewer.Trusted:
		return nil, web.ErrWithheld
	case i < 0:
		return nil, cmp.Or[error](request.Elsewhere(), errUnknownRun)
	}
	return rs.all[i], nil
}

func (p *pages) progress(r *web.Request) (web.Response, error) {
	run, err := p.runs.find(r)
	switch {
	case err != nil:
		return nil, err
	case !run.ended():
		return web.Page{Template: progressTemplate, Section: web.Pending, Title: run.Verb() + " records", Data: run}, nil
	case r.Partial: // The change has ended, so replace the whole progress page with the result.
		return web.Redirect{To: web.Link(progressRoute, "id", run.ID)}, nil
	}
	return run.result(), nil
}

func (p *pages) stop(r *web.Request) (web.Response, error) {
	run, err := p.runs.find(r)
	if err != nil {
		return nil, err
	}
	to := web.Redirect{To: web.Link(progressRoute, "id", run.ID)}
	if !run.ended() {
		run.Stop()
		to.Notice = "The change stops after the batches that it has begun."
	}
	return to, nil
}

// outcome is one section of the result page: the records that ended the same way, such as cancelled or too late.
type outcome struct {
	pending.Outcome

	Label, Tone, Meaning string
	Count                int64
	Rows                 []pending.Result
}

// outcomes lists the sections of the result page in order. Those that need attention come first.
var outcomes = []outcome{
	{Outcome: pending.NotConfirmed, Label: "Not confirmed", Tone: "bad", Meaning: "The change may be written, but the record may have been sent or may still be sent."},
	{Outcome: pending.AlreadySent, Label: "Too late", Tone: "bad", Meaning: "The record was delivered or dead-lettered first. If its consumer fails or snoozes, a retry follows."},
	{Outcome: pending.Refused, Label: "Refused", Tone: "warn", Meaning: "The record stays pending as it was."},
	{Outcome: pending.NotFound, Label: "Not pending", Tone: "warn", Meaning: "Something else ended the record, or it does not exist."},
	{Outcome: pending.Cancelled, Label: "Cancelled", Tone: "ok", Meaning: "The record will not be sent."},
	{Outcome: pending.Rescheduled, Label: "Rescheduled", Tone: "ok", Meaning: "A copy with the new due time has replaced the record."},
}

type resultView struct {
	*run

	Report   *pendingservice.Report
	Problem  *problem // why nothing was changed, or why the change stopped
	Again    string   // after an operator stopped the change, the link that previews the rest of it
	Done     string   // "cancelled", "rescheduled" or "released"
	Changed  int64
	Gone     int64      // records that matched in the preview but no longer do, and so have no result
	Waiting  string     // if some were rescheduled meanwhile, the link to the search without its due times
	Retries  *selection // the same change for the retries of records that were already sent; nil: none waits
	Outcomes []outcome
	Complete bool
	Doubtful bool // at least one record has the outcome pending.NotConfirmed: it may or may not have been changed
}

func (r *run) result() web.Page {
	v := &resultView{run: r, Done: map[pending.Action]string{pending.Cancel: "cancelled", pending.Reschedule: "rescheduled", pending.Release: "released"}[r.Action]}
	report, err := r.Wait()
	if err == nil {
		v.describe(report)
		err = report.Err
	}
	again := r.Preview()
	if report != nil && errors.Is(err, pendingservice.ErrInterrupted) {
		v.Again = again
	} else if err != nil {
		v.Problem = explain(err, "")
		v.Problem.Retry = again
	}
	return web.Page{Template: resultTemplate, Section: web.Pending, Title: r.Verb() + " records: result", Data: v}
}

func (v *resultView) describe(report *pendingservice.Report) {
	v.Report = report
	if v.Matching {
		v.Gone = v.Confirmed - report.Matched
	}
	if report.Plan.Rescheduled > 0 {
		query := with(v.Search.Query(), searchParameter, "1")
		query.Del(duechart.FromParameter)
		query.Del(duechart.BeforeParameter)
		v.Waiting = web.LinkQuery(listRoute, query)
	}
	var retries []delay.Position
	for i := range report.Results {
		retries = append(retries, report.Results[i].Retries...)
	}
	v.Retries = v.instead(retries)
	v.Complete = report.Complete && v.Gone == 0
	v.Doubtful = report.Outcomes[pending.NotConfirmed] > 0
	for _, o := range outcomes {
		o.Count = report.Outcomes[o.Outcome]
		if o.Count == 0 || v.Matching && report.Matched == 0 { // If nothing matched any more, v.Gone already counts these records.
			continue
		}
		for _, result := range report.Results {
			if result.Outcome == o.Outcome && len(o.Rows) < rowsPerOutcome {
				o.Rows = append(o.Rows, result)
			}
		}
		if o.Succeeded() {
			v.Changed += o.Count
		}
		if o.Outcome == pending.Rescheduled && v.Action == pending.Release {
			o.Label = "Released"
		}
		v.Outcomes = append(v.Outcomes, o)
	}
}
