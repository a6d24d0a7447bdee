package alert

import (
	"crypto/rand"
	"fmt"
	"strings"
	"time"
)

const (
	// messageMost is how many groups a message tells of in full.
	messageMost = 20
	// lineLimit bounds an alert's escaped line in bytes. It is PagerDuty's limit for a summary, the
	// lowest among the services.
	lineLimit = 1024
	// topicLimit is Kafka's.
	topicLimit = 249
)

// Message is what is posted to a webhook.
type Message struct {
	// ID is the same however often the message is sent.
	ID     string    `json:"id"`
	Source string    `json:"source,omitempty"`
	Time   time.Time `json:"time"`
	// Text has a line for each alert, escaped for a chat.
	Text   string  `json:"text"`
	Alerts []Alert `json:"alerts"`
	// More is how many groups have an alert as well for which there was no room.
	More int `json:"more,omitempty"`
}

func newMessage(source string, alerts []Alert, now time.Time) Message {
	m := Message{ID: rand.Text(), Source: source, Time: now.UTC().Truncate(time.Millisecond)}
	if len(alerts) > messageMost {
		alerts, m.More = alerts[:messageMost], len(alerts)-messageMost
	}
	for _, a := range alerts {
		a.Group.Sample = ""
		a.Text = a.line(escapePlain)
		m.Alerts = append(m.Alerts, a)
	}
	m.Text = strings.Join(m.lines(escapePlain), "\n")
	return m
}

// lines returns a line for each alert, and one for More.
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
	}
	return "dead letters: new error group"
}

func (a *Alert) title(escape func(string) string) string {
	return a.Kind.headline() + " in " + fit(a.Group.Topic, topicLimit, escape)
}

// line describes an alert in at most lineLimit bytes. The command at its end is never truncated.
func (a *Alert) line(escape func(string) string) string {
	g := &a.Group
	what := make([]string, 0, 3)
	for _, s := range []string{truncate(nameLimit, g.Reason), truncate(nameLimit, g.Class), g.Pattern} {
		if s != "" {
			what = append(what, s)
		}
	}
	head, tail := a.title(escape)+": ", fmt.Sprintf(" (%d open", g.Open)
	if a.Kind == KindRate {
		tail += fmt.Sprintf(", %d within a minute", a.Minute)
	}
	tail += "; dlq list --group " + string(g.ID) + ")"
	return head + fit(strings.Join(what, ": "), lineLimit-len(head)-len(tail), escape) + tail
}
