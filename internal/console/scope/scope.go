// Package scope narrows the group's view to the member that a request selects, and says what the view leaves out. The partials in
// web/templates/scope.html show it.
package scope

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"delay-scheduler/internal/cluster/monitor"
	"delay-scheduler/internal/cluster/status"
	"delay-scheduler/internal/cluster/verdict"
	"delay-scheduler/internal/console/web"
)

// maxNames is how many members a sentence names.
const maxNames = 3

// Source provides what this process knows of the group.
type Source interface {
	status.Source
	// Contact says whether the brokers answer this process.
	Contact() monitor.Contact
}

// Scope is the part of the group that a page shows.
type Scope struct {
	*status.View // the selected member, or else the whole group
	Whole        *status.View
	Kafka        monitor.Contact

	Member  *Member // the selected member, or nil
	Missing string  // the name in the URL, if the group has no such member
	// Processes has the whole group's schedulers, and then its DLQ services.
	Processes []Member
	WholeLink string
}

// Member is a process with its condition in a word or two.
type Member struct {
	*status.Member
	Severity  verdict.Severity
	Condition string
	Link      string // this page with the member selected
	Selected  bool
}

// Of returns the scope of a request.
func Of(r *web.Request, source Source) *Scope {
	whole := source.View(r.Context())
	s := &Scope{View: whole, Whole: whole, Kafka: source.Contact(), WholeLink: selecting(r, "")}
	if r.Member != "" {
		if s.View = cmp.Or(whole.Select(r.Member), whole); s.View == whole {
			s.Missing = r.Member
		}
	}
	for _, list := range [][]status.Member{whole.Members, whole.Services} {
		for i := range list {
			m := Member{Member: &list[i], Link: selecting(r, list[i].Name), Selected: s.Selected != "" && list[i].ID == s.Selected}
			m.Severity, m.Condition = verdict.Member(whole, m.Member)
			if s.Kafka.Lost { // The reports are out of date, even if they do not look it yet.
				m.Severity, m.Condition = verdict.Unknown, "unknown"
			}
			if s.Processes = append(s.Processes, m); m.Selected {
				s.Member = &m
			}
		}
	}
	return s
}

// Choices returns the processes that a user can select. It is empty if there is nothing to choose.
func (s *Scope) Choices() []Member {
	if len(s.Processes) == 1 && s.Member == nil {
		return nil
	}
	return s.Processes
}

// selecting returns the link to the first page of the request's list, for the given member.
func selecting(r *web.Request, member string) string {
	query := maps.Clone(r.Form)
	query.Del("page")
	query.Set(web.MemberParameter, member)
	return web.LinkQuery(r.URL.Path, query)
}

// Known reports whether any scheduler in the scope has a current report. If none has, every figure is unknown rather than zero.
func (s *Scope) Known() bool {
	return slices.ContainsFunc(s.Members, func(m status.Member) bool { return m.State == status.Reporting && !m.Report.DLQOnly })
}

// Gap says what the counts of pending records leave out. It is empty if they are complete.
func (s *Scope) Gap() string {
	var unknown, sentences []string
	for i := range s.Members {
		if s.Members[i].State != status.Reporting {
			unknown = append(unknown, s.Members[i].Name)
		}
	}
	switch {
	case s.Member != nil && s.Member.Report != nil && s.Member.Report.DLQOnly:
		return s.Member.Name + " runs only the DLQ service, so it counts no pending records."
	case s.Loading:
		sentences = append(sentences, "The members' reports are still being read.")
	case s.Unreachable != "":
		sentences = append(sentences, "The members' reports cannot be read: "+sentence(s.Unreachable))
	case s.Local != "" && unknown != nil:
		sentences = append(sentences, "This process knows only its own state: "+sentence(s.Local))
	case unknown != nil:
		sentences = append(sentences, "There is no current report from "+Names(unknown)+".")
	case len(s.Members) == 0:
		sentences = append(sentences, "No scheduler is running.")
	}
	if n := len(s.Uncovered); n > 0 {
		sentences = append(sentences, fmt.Sprintf("Not counted: %s of %s.", web.Count(n), web.Plural(n+len(s.Partitions), "partition")))
	}
	if n := s.Forecast.Incomplete - len(s.Uncovered); n > 0 {
		sentences = append(sentences, web.Plural(n, "partition has", "partitions have")+" records that are not read or not counted yet.")
	}
	return strings.Join(sentences, " ")
}

func sentence(text string) string { return strings.TrimSuffix(text, ".") + "." }

// Stores returns the processes that have a dead-letter store.
func (s *Scope) Stores() (all []*status.Member) {
	for _, list := range [][]status.Member{s.Whole.Services, s.Whole.Members} {
		for i := range list {
			if m := &list[i]; m.State == status.Reporting && m.Report.DeadLetters != nil {
				all = append(all, m)
			}
		}
	}
	return all
}

// Names lists the first few names, and counts the rest.
func Names(names []string) string {
	if len(names) <= maxNames {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:maxNames], ", ") + " and " + web.Count(len(names)-maxNames) + " more"
}
