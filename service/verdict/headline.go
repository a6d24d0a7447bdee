package verdict

import (
	"slices"
	"strings"
	"time"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/cluster/status"
)

// readiness explains one way in which a process is not ready.
type readiness struct {
	severity Severity
	short    string
	title    string // the method headline replaces the placeholder WHO with a subject such as "This member"
	text     Prose
	cause    bool // whether to show the text of Report.NotReady, because it says more than the title
}

// readinessOf reports whether a process is not ready, and if so, explains why.
func readinessOf(r *status.Report) (readiness, bool) {
	switch {
	case r.Ready:
		return readiness{}, false
	case r.NotReady == "stopping":
		return readiness{Warn, "stopping", "WHO is stopping", "It finishes the work in flight. Other members take over its partitions.", false}, true
	case r.NotReady == "starting":
		return readiness{Unknown, "starting", "WHO is starting", "Figures appear in a moment.", false}, true
	case r.DLQOnly:
		return readiness{Bad, "not ready", "The DLQ service is not reading dead letters", "They wait in their topics. Fix the cause below before the topics' retention expires.", true}, true
	case r.NoSources:
		return readiness{Warn, "no sources", "There is no delay or retry topic yet", "No topic matches `sources`. Create one with `scheduler topics create`, or check the patterns and the ACLs.", false}, true
	case r.NotReady == "joining the group":
		return readiness{Warn, "joining", "WHO is joining its group", "Records may be late until it has joined. After a member's crash, that takes up to `group.session_timeout`.", false}, true
	}
	return readiness{Bad, "not ready", "WHO is not ready, so records may be late", "Fix the cause below. The process keeps trying, so a restart does not help.", true}, true
}

func (r readiness) headline(who string, report *status.Report) Headline {
	h := Headline{Severity: r.severity, Title: strings.Replace(r.title, "WHO", who, 1), Text: r.text}
	if r.cause {
		h.Cause = report.NotReady
	}
	return h
}

// notReady returns one problem for each way in which processes are not ready.
func notReady(v *status.View) (problems []Problem) {
	for _, m := range reporting(v) {
		r, is := readinessOf(m.Report)
		if !is {
			continue
		}
		h := r.headline("A member", m.Report)
		i := slices.IndexFunc(problems, func(p Problem) bool { return p.Title == h.Title })
		if i < 0 {
			i = len(problems)
			problems = append(problems, Problem{Severity: h.Severity, Title: h.Title, Remedy: h.Text, Link: toMembers})
		}
		problems[i].on(m.Name)
		if h.Cause != "" {
			problems[i].add(Part{Member: m.Name, Detail: h.Cause})
		}
	}
	return problems
}

// unavailable returns a headline and true if timeliness cannot be evaluated: Kafka does not answer, the only process in v is not
// ready, or no reports are available yet.
func unavailable(v *status.View, o Observer) (h Headline, is bool) {
	current := reporting(v)
	if kafka := o.Kafka; kafka.Lost {
		since := "since this process started"
		effect := "Due records cannot be sent; they follow when Kafka is back."
		if !kafka.Last.IsZero() {
			since = "for " + human.Duration(o.Now.Sub(kafka.Last).Round(time.Second))
		}
		if slices.ContainsFunc(v.Services, func(m status.Member) bool { return m.Self }) {
			effect = "New dead letters are not read, and none can be replayed."
		}
		return Headline{Bad, "Kafka does not answer", Prose("No broker has answered " + since + ". " + effect +
			" Check the brokers, the network and the `kafka` settings. The process keeps trying, so a restart does not help."), kafka.Why}, true
	}
	if len(current) == 1 && (v.Local != "" || len(processes(v)) == 1) {
		if r, is := readinessOf(current[0].Report); is {
			who := "This member"
			if v.Selected == "" && v.Local == "" {
				who = "The scheduler"
			}
			return r.headline(who, current[0].Report), true
		}
	}
	switch {
	case len(current) > 0:
		return Headline{}, false
	case v.Unreachable != "":
		return Headline{Unknown, cannotRead, checkConnection, v.Unreachable}, true
	case v.Loading:
		return loading, true
	}
	return Headline{}, false
}

const noMembers = "The group has no members. Start `scheduler run`, or check that `group.id` is the schedulers'. " +
	"If a process is running, it cannot join the group: `scheduler check` and its `/readyz` say why."

var loading = Headline{Unknown, "The group's reports are being read", "Figures appear in a moment.", ""}

// working returns the headline that says whether records are delivered on time. worst is the severity of the worst problem.
func working(v *status.View, worst Severity) Headline {
	const seeList = "The list below says why, and what to do."
	current := reporting(v)
	schedulers := slices.DeleteFunc(slices.Clone(current), isService)
	records := "Records"
	whole := isComplete(v)
	if v.Selected != "" || v.Local != "" && !whole {
		records = "This member's records"
	}
	switch {
	case len(current) == 1 && len(schedulers) == 0 && (v.Selected != "" || v.Local != ""):
		return dlqHeadline(worst)
	case len(schedulers) == 0 && v.Selected == "" && isEmpty(v):
		h := Headline{Unknown, "No scheduler is running", noMembers, ""}
		if len(v.Uncovered) > 0 {
			h.Severity = Bad // Critical only if source partitions exist: otherwise the group may be used only for the DLQ service.
		}
		return h
	case IsOverdue(v.Totals):
		return Headline{Bad, records + " are late", seeList, ""}
	case worst == Bad:
		return Headline{Bad, "Some records are blocked or at risk", seeList, ""}
	case v.Loading:
		return loading
	case len(schedulers) == 0:
		return Headline{Unknown, "Whether records are on time is unknown", seeList, ""}
	case !whole && v.Local == "" && worst == Warn:
		return Headline{Warn, "Something needs attention, and part of the group is unknown", seeList, ""}
	case !whole && v.Local == "", worst == Unknown && v.Local == "":
		return Headline{Unknown, "Part of the group is unknown", "The figures leave that part out. " + seeList, ""}
	}
	h := timeliness(v, records, worst)
	if !whole {
		h.Text += " The rest of the group is unknown."
	}
	return h
}

// isEmpty reports whether the coordinator has said that the group has no members.
func isEmpty(v *status.View) bool {
	return !v.Loading && v.Unreachable == "" && (len(v.Members) == 0 || v.State == "Empty" || v.State == "Dead")
}

func dlqHeadline(worst Severity) Headline {
	const text = "This process runs only the DLQ service, so its report does not say whether records are on time."
	if worst == Bad || worst == Warn {
		return Headline{worst, "The DLQ service needs attention", text, ""}
	}
	return Headline{worst, "The DLQ service is reading dead letters", text, ""}
}

// timeliness returns the headline for a group in which schedulers have current reports, and no record is overdue or blocked.
// The headline says that records are on time, or why they may not be, such as a rebuild.
func timeliness(v *status.View, records string, worst Severity) Headline {
	h := Headline{Severity: worst, Text: "Nothing is overdue."}
	if v.Totals.Limited > 0 {
		h.Text = Prose(dueRecordsWait(v.Totals.Limited) + " for a pause or a rate limit. Nothing else is overdue.")
	}
	_, pausedTenants := v.Stored.Tenants.Counts()
	switch {
	case v.Totals.Partitions == 0 && (v.Selected != "" || v.Local != ""):
		h = Headline{worse(worst, Info), "This member has no partitions", "Its report does not say whether records are on time.", ""}
	case v.Totals.Partitions == 0:
		h = Headline{worse(worst, Unknown), "No member has a partition", "Check that a topic matches `sources`, and that the members have joined.", ""}
	case v.Totals.Rebuilding > 0, slices.ContainsFunc(reporting(v), hasUnread):
		h = Headline{Warn, records + " may be late during a rebuild", "A record is sent only after it has been read again.", ""}
	case wasLate(v):
		h.Title = records + " were late in the last minute"
	case len(v.Pauses) > 0:
		h.Title = records + " are on time, except those for paused targets"
	case pausedTenants > 0 && v.Totals.Limited > 0:
		h.Title = records + " are on time, except those of paused tenants"
	case worst == Warn:
		h.Title = records + " are on time, but something needs attention"
	default:
		h.Title = records + " are on time"
	}
	return h
}

func hasUnread(m *status.Member) bool {
	return m.Report.Forecast != nil && m.Report.Forecast.Incomplete > 0
}
