package letters

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqfilter"
)

var changeTemplate = newTemplate("change")

// action describes a change of state that the pages offer, such as resolve or discard.
type action struct {
	store deadletter.Action
	// An action applies either to error groups or to single dead letters, so exactly one of these fields is set. groups is the
	// state that an error group must be in. records lists the states that a dead letter may be in.
	groups  deadletter.GroupState
	records []deadletter.State

	Verb, done, Effect string
	Nothing            string // the message if nothing can be changed
}

var actions = map[string]*action{
	"ack": {
		store: deadletter.Ack, groups: deadletter.GroupOpen, Verb: "Acknowledge", done: "Acknowledged",
		Effect:  "An acknowledged group sends no alerts and shows that you are working on it. Its dead letters stay open.",
		Nothing: "The selected groups are already acknowledged or resolved.",
	},
	// "unack" takes back the acknowledgement of an error group. It is separate from "reopen", which would
	// also reopen the group's replayed records.
	"unack": {
		store: deadletter.Reopen, groups: deadletter.GroupAcknowledged, Verb: "Unacknowledge", done: "Unacknowledged",
		Effect:  "The group is open again and can alert. Its dead letters keep their states.",
		Nothing: "None of the selected groups is acknowledged.",
	},
	"resolve": {
		store: deadletter.Resolve, records: []deadletter.State{deadletter.Open}, Verb: "Resolve", done: "Resolved",
		Effect:  "Resolve dead letters that were handled in another way. Nothing is sent or deleted, and you can reopen them.",
		Nothing: "None of the selected dead letters is open.",
	},
	"discard": {
		store: deadletter.Discard, records: []deadletter.State{deadletter.Open}, Verb: "Discard", done: "Discarded",
		Effect:  "Discard dead letters that nobody will process. They stay in their topic, and you can reopen them until Kafka deletes them.",
		Nothing: "None of the selected dead letters is open.",
	},
	"reopen": {
		store: deadletter.Reopen, records: []deadletter.State{deadletter.Replayed, deadletter.Resolved, deadletter.Discarded}, Verb: "Reopen", done: "Reopened",
		Effect:  "The dead letters and their groups are open again, and the next replay includes them. Nothing is sent now.",
		Nothing: "None of the selected dead letters is replayed, resolved or discarded.",
	},
}

// amount formats n with the noun for the things that the action changes, such as "3 dead letters".
func (a *action) amount(n int64) string {
	if a.groups != "" {
		return web.Plural(n, "error group")
	}
	return web.Plural(n, "dead letter")
}

type changePreview struct {
	*preview
	*action
	Name       string
	Count      int64
	Amount     string
	States     []deadletter.Tally
	Groups     []deadletter.GroupTrend
	Running    string // the id of a running replay, which may have selected some of the records
	Unreadable string // the warning of dead letters that a filter by content could not search

	Misses map[deadletter.State]string // why a filter by content found nothing in a state
}

func readChange(r *request) (*changePreview, error) {
	p := actionParameters(r)
	c := &changePreview{Name: p.Text("action")}
	var err error
	if c.preview, err = readPreview(r, p); err != nil {
		return c, err
	}
	c.action = actions[c.Name]
	switch {
	case c.action == nil:
		p.Complain("action", fmt.Errorf("is %.40q, must be ack, unack, resolve, discard or reopen", c.Name))
	case c.groups != "" && p.Values.Get("pick") == "group": // The list's filter has found the groups, and they change as a whole.
		c.filter = deadletter.Filter{Groups: c.filter.Groups}
		c.Terms = describe(&c.filter)
	case c.groups != "" && (len(c.filter.Groups) == 0 || len(encode(&c.filter)) > 1):
		p.Complain("group", errors.New("must name error groups, without any other filter"))
	}
	return c, p.End()
}

func (c *changePreview) count(ctx context.Context, r *request) error {
	c.Count = 0
	c.States = nil
	if c.groups != "" {
		found, err := r.backend.GroupPage(ctx, deadletter.GroupQuery{Filter: c.filter, States: []deadletter.GroupState{c.groups}, Limit: pageSize})
		c.Count = found.Total
		c.Groups = found.Groups
		return err
	}
	var unreadable int64
	c.Misses = map[deadletter.State]string{}
	for _, state := range c.records {
		if len(c.filter.States) > 0 && !slices.Contains(c.filter.States, state) {
			continue
		}
		f := c.filter
		f.States = []deadletter.State{state}
		counted, err := dlqfilter.Count(ctx, r.backend, f)
		if err != nil {
			return err
		}
		c.Count += counted.Count
		unreadable += counted.Unreadable
		c.Misses[state] = counted.Miss
		if n := counted.Count; n > 0 {
			c.States = append(c.States, deadletter.Tally{Name: string(state), Count: n})
		}
	}
	c.Unreadable = unreadableWarning(unreadable)
	return nil
}

func previewChange(ctx context.Context, r *request) (web.Response, error) {
	c, err := readChange(r)
	if err != nil {
		return c.refuse(err)
	}
	return c.show(ctx, r, http.StatusOK)
}

func (c *changePreview) show(ctx context.Context, r *request, status int) (web.Response, error) {
	err := c.snapshot(ctx, r)
	if err == nil {
		err = c.count(ctx, r)
	}
	if err == nil && c.groups == "" {
		c.Groups, err = c.namedGroups(ctx, r)
	}
	if err == nil && c.groups == "" {
		c.Running, err = runningReplay(ctx, r)
	}
	c.Amount = c.amount(c.Count)
	page := r.page(changeTemplate, c.Verb+" "+c.Amount, c)
	page.Status = status
	return page, err
}

// namedGroups loads the error groups that the preview's filter lists by id, so that the page can show their errors.
func (v *preview) namedGroups(ctx context.Context, r *request) ([]deadletter.GroupTrend, error) {
	if len(v.filter.Groups) == 0 {
		return nil, nil
	}
	found, err := r.backend.GroupPage(ctx, deadletter.GroupQuery{Filter: deadletter.Filter{Groups: v.filter.Groups}, Limit: pageSize})
	return found.Groups, err
}

func runningReplay(ctx context.Context, r *request) (string, error) {
	replays, err := r.backend.Replays(ctx, recentReplays)
	for _, replay := range replays {
		if replay.State == deadletter.ReplayRunning {
			return replay.ID, nil
		}
	}
	return "", err
}

func applyChange(ctx context.Context, r *request) (web.Response, error) {
	c, err := readChange(r)
	if err != nil {
		return c.refuse(err)
	}
	if err := c.count(ctx, r); err != nil {
		return nil, err
	}
	if c.Count > c.seen || c.Count == 0 {
		c.Warning = changedSince
		return c.show(ctx, r, http.StatusConflict)
	}
	change := deadletter.Change{Action: c.store, Filter: c.filter, By: r.Viewer.Name, Note: c.Note}
	if c.groups != "" {
		change.Filter.States = []deadletter.State{deadletter.Open} // Without this filter, unacknowledging an error group would reopen its closed dead letters.
	} else if len(c.filter.States) == 0 {
		change.Filter.States = c.records // Without this filter, a reopen would unacknowledge every ticked group.
	}
	changed, err := r.backend.Change(ctx, change)
	if errors.Is(err, deadletter.ErrRunning) {
		c.Warning = "Refused: " + err.Error() + "."
		return c.show(ctx, r, http.StatusConflict)
	}
	if err != nil {
		return nil, err
	}
	n := changed.Incidents
	if c.groups != "" {
		n = changed.Groups
	}
	if n < c.seen {
		return web.Redirect{To: c.Back, Warn: true, Notice: fmt.Sprintf("%s %s of %s. The others have changed or expired since the preview.", c.done, web.Count(n), c.amount(c.seen))}, nil
	}
	return web.Redirect{To: c.Back, Notice: c.done + " " + c.amount(n) + "."}, nil
}
