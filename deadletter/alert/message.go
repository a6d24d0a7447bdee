package alert

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"text/template"
	"time"

	"delay-scheduler/deadletter"
)

// messageMost is how many groups a message tells of in full.
const messageMost = 20

// Message is what is posted to a webhook.
type Message struct {
	// ID is the same however often the message is sent.
	ID     string    `json:"id"`
	Source string    `json:"source,omitempty"`
	Time   time.Time `json:"time"`
	// Text has a line for each alert, for a chat.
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
	var text []string
	for _, a := range alerts {
		a.Group.Sample = ""
		a.Text = a.say()
		m.Alerts = append(m.Alerts, a)
		text = append(text, a.Text)
	}
	if m.More > 0 {
		text = append(text, fmt.Sprintf("and %d more groups", m.More))
	}
	m.Text = strings.Join(text, "\n")
	return m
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

// say tells an alert in one line.
func (a *Alert) say() string {
	g := &a.Group
	what := make([]string, 0, 3)
	for _, s := range []string{g.Reason, g.Class, g.Pattern} {
		if s != "" {
			what = append(what, s)
		}
	}
	text := fmt.Sprintf("%s in %s: %s (%d open", a.Kind.headline(), g.Topic, strings.Join(what, ": "), g.Open)
	if a.Kind == KindRate {
		text += fmt.Sprintf(", %d within a minute", a.Minute)
	}
	return text + "; dlq list --group " + string(g.ID) + ")"
}

var errNoJSON = errors.New("the output is not valid JSON: quote strings with the json function, as in {\"text\": {{json .Text}}}")

// parseForm reads a template and tries it on messages that are not harmless. Nil: none.
func parseForm(text string) (*template.Template, error) {
	if text == "" {
		return nil, nil
	}
	form, err := template.New("alert").Option("missingkey=error").Funcs(template.FuncMap{"json": inJSON}).Parse(text)
	if err != nil {
		return nil, fmt.Errorf("the template for alerts: %w", err)
	}
	for _, m := range samples() {
		if _, err := fill(form, &m); err != nil {
			return nil, fmt.Errorf("the template for alerts: %w", err)
		}
	}
	return form, nil
}

// samples are messages that make a careless template fail: with quotes and lines, and with
// one group or too many.
func samples() []Message {
	now := time.Now()
	one := Alert{Kind: KindNew, Group: deadletter.Group{
		ID: "0123456789abcdef", Topic: "orders-dlq", Reason: "NON_RETRYABLE", Class: "com.example.Failure",
		Pattern: "cannot read \"<text>\":\n\tC:\\orders", State: deadletter.GroupOpen, First: now, Last: now, Count: 1, Open: 1,
	}}
	many := make([]Alert, messageMost+1)
	for i := range many {
		many[i] = one
	}
	return []Message{newMessage("sample", []Alert{one}, now), newMessage("", many, now)}
}

// fill makes the body of a message.
func fill(form *template.Template, m *Message) ([]byte, error) {
	if form == nil {
		return json.Marshal(m)
	}
	var b bytes.Buffer
	if err := form.Execute(&b, m); err != nil {
		return nil, err
	}
	if !json.Valid(b.Bytes()) {
		return nil, errNoJSON
	}
	return b.Bytes(), nil
}

func inJSON(v any) (string, error) {
	b, err := json.Marshal(v)
	return string(b), err
}
