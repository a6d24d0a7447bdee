package alert

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// maxAlerts is how many error groups one message describes in full.
	maxAlerts = 20
	// lineLimit bounds an alert's escaped line in bytes. It is PagerDuty's limit for a summary, the
	// lowest among the services.
	lineLimit = 1024
	// topicLimit is Kafka's maximum length of a topic name.
	topicLimit = 249
)

// Message is the JSON body that is posted to a webhook.
type Message struct {
	// ID identifies the message. It stays the same when the message is retried.
	ID     string    `json:"id"`
	Source string    `json:"source,omitempty"`
	Time   time.Time `json:"time"`
	// Text has a line for each alert, escaped so that chat services show no links or mentions in it.
	Text   string  `json:"text"`
	Alerts []Alert `json:"alerts"`
	// More is the number of further error groups with an alert, which did not fit in the message.
	More int `json:"more,omitempty"`
}

func newMessage(source string, alerts []Alert, now time.Time) Message {
	m := Message{ID: rand.Text(), Source: source, Time: now.UTC().Truncate(time.Millisecond)}
	m.Alerts = slices.Clone(alerts)
	m.keep(min(len(alerts), maxAlerts))
	for i := range m.Alerts {
		a := &m.Alerts[i]
		a.Group.Sample = ""
		a.Text = a.line(escapePlain)
	}
	m.Text = strings.Join(m.lines(escapePlain), "\n")
	return m
}

// keep leaves the first n alerts in the message, and counts the others' groups in More.
func (m *Message) keep(n int) {
	m.More += groupsIn(m.Alerts[n:])
	m.Alerts = m.Alerts[:n]
}

// lines returns a line of text for each alert, and a last line that counts the error groups left out of the message.
func (m *Message) lines(escape func(string) string) []string {
	var lines []string
	for i := range m.Alerts {
		lines = append(lines, m.Alerts[i].line(escape))
	}
	if m.More > 0 {
		lines = append(lines, fmt.Sprintf("and %d more groups", m.More))
	}
	return lines
}

func (k Kind) headline() string {
	switch k {
	case KindReopened:
		return "dead letters: reopened error group"
	case KindRate:
		return "dead letters: fast-growing error group"
	case KindMany:
		return "dead letters: many error groups"
	}
	return "dead letters: new error group"
}

func (a *Alert) title(escape func(string) string) string {
	return a.Kind.headline() + " in " + fit(a.Group.Topic, topicLimit, escape)
}

// line describes an alert in at most lineLimit bytes. It ends in a `dlq` command, which is never truncated.
func (a *Alert) line(escape func(string) string) string {
	g := &a.Group
	if a.Kind == KindMany {
		return fmt.Sprintf("%s: %s (%d more new or reopened; dlq groups %s)",
			a.title(escape), fit(cmp.Or(g.Class, g.Reason), nameLimit, escape), a.Groups, fit(g.Topic, topicLimit, escape))
	}
	what := make([]string, 0, 3)
	for _, s := range []string{truncate(nameLimit, g.Reason), truncate(nameLimit, g.Class), g.Pattern} {
		if s != "" {
			what = append(what, s)
		}
	}
	head := a.title(escape) + ": "
	tail := fmt.Sprintf(" (%d open", g.Open)
	if a.Kind == KindRate {
		tail += fmt.Sprintf(", %d within a minute", a.Minute)
	}
	tail += "; dlq list --error-group " + string(g.ID) + ")"
	return head + fit(strings.Join(what, ": "), lineLimit-len(head)-len(tail), escape) + tail
}
