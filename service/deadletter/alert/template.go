package alert

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"text/template"
	"time"

	"delay-scheduler/service/deadletter"
)

var functions = template.FuncMap{
	"json": inJSON, "plain": escapePlain, "slack": escapeSlack, "markdown": escapeMarkdown, "truncate": truncate,
}

var errNoJSON = errors.New("the output is not valid JSON: quote strings with the json function, as in {\"text\": {{json .Text}}}")

// parseTemplate parses a template and tests it on sample messages. It returns nil for empty text.
func parseTemplate(text string) (*template.Template, error) {
	if text == "" {
		return nil, nil
	}
	form, err := template.New("alert").Option("missingkey=error").Funcs(functions).Parse(text)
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

// samples returns messages for testing a user's webhook template. They contain quotes and line breaks, to expose missing escapes.
func samples() []Message {
	now := time.Now()
	one := Alert{Kind: KindNew, Group: deadletter.Group{
		ID: "0123456789abcdef", Topic: "orders-dlq", Reason: "NON_RETRYABLE", Class: "com.example.Failure",
		Pattern: "cannot read \"<text>\":\n\tC:\\orders", State: deadletter.GroupOpen, First: now, Last: now, Count: 1, Open: 1,
	}}
	many := make([]Alert, maxAlerts+1)
	for i := range many {
		many[i] = one
	}
	return []Message{newMessage("sample", []Alert{one}, now), newMessage("", many, now)}
}

// fill returns a message's JSON body, from the template if there is one.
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
