package letters

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqops"
)

var (
	progressTemplate = newTemplate("progress")
	resumeTemplate   = newTemplate("resume")
)

// failedShown is the most records that a replay's page lists as having failed again.
const failedShown = 10

type replayRow struct {
	deadletter.Replay
	Terms []term
}

func replayRowOf(r deadletter.Replay) replayRow {
	row := replayRow{r, describe(&r.Request.Filter)}
	if r.Request.Stale {
		row.Terms = append(row.Terms, term{Label: "only stale ones"})
	}
	return row
}

func replayRows(replays []deadletter.Replay) (rows []replayRow) {
	for _, r := range replays {
		rows = append(rows, replayRowOf(r))
	}
	return rows
}

// Target describes where the replay sends records. It is empty if the operator chose no target.
func (r replayRow) Target() string {
	switch to := r.Request.To; {
	case to.Retry:
		return "the retry topic"
	case to.Redelivery != "":
		return "the redelivery topic of " + to.Redelivery
	case to.Original:
		return "the original topic"
	default:
		return to.Topic
	}
}

// Records returns how many records the targets got.
func (r replayRow) Records() int64 { return r.Sent - r.Merged }

// RepeatRisk says why a stopped replay needs the operator's consent to go on, or is empty.
func (r replayRow) RepeatRisk() string {
	if r.State != deadletter.ReplayStopped && r.State != deadletter.ReplayInterrupted {
		return ""
	}
	// A stored replay may have only this text, and no MayRepeat.
	if cause, refused := strings.CutSuffix(r.Why, ". Pass --again to accept that"); refused {
		return cause
	}
	return r.MayRepeat
}

// resumeLink returns the page on which an operator can accept the refusal.
func resumeLink(refusal *deadletter.RepeatError) string {
	return web.Link(resumeRoute, "id", refusal.Replay)
}

// replayDetail is the data of a replay's page.
type replayDetail struct {
	replayRow
	Local     bool
	Err       error
	Handled   int64
	Share     float64
	Remaining time.Duration // the time left at the replay's rate; 0: unknown
	Failed    []deadletter.Incident
}

// acceptParameter is the checkbox by which an operator accepts duplicates.
const acceptParameter = "accept_repeats"

func readStatus(ctx context.Context, r *request) (dlqops.Status, error) {
	p := parametersOf(r.Form)
	p.Take(acceptParameter) // Mark the parameter as known; resumeReplay reads it.
	id := p.Text("id")
	if id == "" {
		p.Complain("id", errors.New("is missing, must name a replay"))
	}
	if err := p.End(); err != nil {
		return dlqops.Status{}, err
	}
	s, err := r.backend.ReplayStatus(ctx, id)
	if errors.Is(err, deadletter.ErrUnknown) {
		err = web.NotFound(fmt.Errorf("this incident store has no replay %.40q", id))
	}
	return s, err
}

// reachReplay makes the browser repeat the request if the replay may be running in another replica of the DLQ service. Only that
// replica can stop the replay, and the load balancer may send the repeated request there.
func (r *request) reachReplay(s *dlqops.Status) error {
	if s.Local || s.State != deadletter.ReplayRunning || !r.service.SharesStore() {
		return nil
	}
	return r.Elsewhere()
}

// retriesRegion is the HTML id of the count of a replay's retries, and the prefix of the region inside it. It reads Kafka, so it
// is refreshed apart from the rest of the page, and less often.
const retriesRegion = "replay-retries"

func (r *request) asksForRetries() bool {
	return r.Partial && strings.HasPrefix(r.Header.Get("HX-Target"), retriesRegion)
}

func showProgress(ctx context.Context, r *request) (web.Response, error) {
	s, err := readStatus(ctx, r)
	if err != nil {
		return nil, err
	}
	if r.asksForRetries() {
		// The search has its own time limit, which is as long as the page's.
		s.Retries = new(r.backend.Retries(r.Context(), &s.Replay))
		return r.page(progressTemplate, "Replay "+s.ID, &replayDetail{replayRow: replayRow{Replay: s.Replay}}), nil
	}
	if err := r.reachReplay(&s); err != nil {
		return nil, err
	}
	if s.Local { // A running replay knows only what it sent, so ask the store how many records failed again.
		stored, err := r.backend.ReplayOf(ctx, s.ID)
		if err != nil {
			return nil, err
		}
		s.DiedAgain = stored.DiedAgain
		s.DiedAgainUnknown = stored.DiedAgainUnknown
	}
	p := &replayDetail{replayRow: replayRowOf(s.Replay), Local: s.Local, Err: s.Err, Handled: s.Sent + s.Skipped, Share: 1}
	if errors.As(s.Err, new(*deadletter.RepeatError)) {
		p.Err = nil // It advises a flag. The page shows RepeatRisk instead.
	}
	if s.Selected > 0 {
		p.Share = float64(p.Handled) / float64(s.Selected)
	}
	if seconds := float64(s.Left) / s.Request.Rate; seconds < (365 * day).Seconds() {
		p.Remaining = time.Duration(seconds) * time.Second
	}
	if s.DiedAgain > 0 {
		failed, err := r.backend.List(ctx, deadletter.Filter{DiedAgain: s.ID}, deadletter.Order{Most: failedShown})
		if err != nil {
			return nil, err
		}
		p.Failed = failed.Incidents
	}
	return r.page(progressTemplate, "Replay "+s.ID, p), nil
}

func stopReplay(ctx context.Context, r *request) (web.Response, error) {
	s, err := readStatus(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := r.reachReplay(&s); err != nil {
		return nil, err
	}
	to := web.Redirect{To: progressLink(s.ID)}
	if _, err = r.backend.StopReplay(ctx, s.ID, r.Viewer.Name); errors.Is(err, deadletter.ErrRunning) {
		to.Notice = "Not stopped: " + err.Error() + "."
		to.Warn = true
		err = nil
	}
	return to, err
}

func previewResume(ctx context.Context, r *request) (web.Response, error) {
	v, err := readStatus(ctx, r)
	if err != nil {
		return nil, err
	}
	if v.State == deadletter.ReplayDone {
		return web.Redirect{To: progressLink(v.ID)}, nil
	}
	return r.page(resumeTemplate, "Resume replay "+v.ID, replayRowOf(v.Replay)), nil
}

func resumeReplay(ctx context.Context, r *request) (web.Response, error) {
	v, err := readStatus(ctx, r)
	if err != nil {
		return nil, err
	}
	to := web.Redirect{To: progressLink(v.ID)}
	again := r.PostForm.Get(acceptParameter) == "true"
	if _, err = r.backend.ResumeReplay(ctx, v.ID, r.Viewer.Name, again); errors.Is(err, deadletter.ErrRunning) {
		to.Notice = "Not resumed: " + err.Error() + "."
		to.Warn = true
		err = nil
	}
	return to, err
}
