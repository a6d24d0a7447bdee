package alert

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

type request struct {
	id     string
	body   []byte
	groups int // how many error groups the request covers, for the metrics
}

// format encodes a message as the webhook requests that one service, such as Slack, expects.
type format func(*Message) ([]request, error)

const (
	// slackBodyLimit is the maximum size in bytes of a Slack message. Slack rejects one of about 13,000 characters,
	// although it documents a limit of 50 blocks of 3,000 characters.
	slackBodyLimit = 12_000
	// teamsBodyLimit is half of the 28 KB that Teams accepts, because Teams may count two bytes for each character.
	teamsBodyLimit = 14_000
	// nameLimit is the maximum length in bytes of Message.Source, an error class or a reason in a webhook request. It
	// keeps PagerDuty's dedup_key, which is Message.Source plus an error group's id, within the allowed 255 characters.
	nameLimit = 200
)

func newFormat(o Options) (format, error) {
	name := cmp.Or(o.Format, "json")
	if name != "json" && o.Template != "" {
		return nil, fmt.Errorf("the alert format %q cannot be combined with a template: remove one", name)
	}
	switch name {
	case "json":
		form, err := parseTemplate(o.Template)
		return single(func(m *Message) ([]byte, error) { return fill(form, m) }), err
	case "slack":
		return single(within(slackBodyLimit, slackBody)), nil
	case "teams":
		return single(within(teamsBodyLimit, teamsBody)), nil
	case "pagerduty":
		if o.URL != nil && o.RoutingKey == nil {
			return nil, errors.New(`the alert format "pagerduty" needs a routing key`)
		}
		return func(m *Message) ([]request, error) { return pagerDutyEvents(m, o.RoutingKey()) }, nil
	}
	return nil, fmt.Errorf("unknown alert format %q: use json, slack, teams or pagerduty", name)
}

// single returns a webhook format that posts all alerts of a Message in one request.
func single(encode func(*Message) ([]byte, error)) format {
	return func(m *Message) ([]request, error) {
		body, err := encode(m)
		return []request{{m.ID, body, groupsIn(m.Alerts) + m.More}}, err
	}
}

type object = map[string]any

// within returns an encoder that drops alerts, smallest error group first, until the body has at most limit
// bytes. Message.More counts the dropped alerts. The last alert is never dropped.
func within(limit int, build func(*Message) object) func(*Message) ([]byte, error) {
	return func(whole *Message) ([]byte, error) {
		for m := *whole; ; m.keep(len(m.Alerts) - 1) {
			body, err := json.Marshal(build(&m))
			if err != nil || len(body) <= limit || len(m.Alerts) == 1 {
				return body, err
			}
		}
	}
}

// slackBody builds a Slack message from plain_text objects, in which Slack applies no formatting.
func slackBody(m *Message) object {
	text := func(s string) object { return object{"type": "plain_text", "text": s, "emoji": false} }
	var blocks []object
	for _, line := range m.lines(escapeSlack) {
		blocks = append(blocks, object{"type": "section", "text": text(line)})
	}
	if m.Source != "" {
		blocks = append(blocks, object{"type": "context", "elements": []object{text(fit(m.Source, nameLimit, escapeSlack))}})
	}
	// Slack's notifications show only the top-level text, so put a title there.
	return object{
		"text": m.Alerts[0].title(escapeSlack), "blocks": blocks,
		"mrkdwn": false, "unfurl_links": false, "unfurl_media": false,
	}
}

// teamsBody builds an Adaptive Card for Microsoft Teams. It uses TextRun, which unlike TextBlock is not read
// as Markdown.
func teamsBody(m *Message) object {
	text := func(s string, subtle bool) object {
		return object{"type": "RichTextBlock", "inlines": []object{{"type": "TextRun", "text": s, "isSubtle": subtle}}}
	}
	var blocks []object
	for _, line := range m.lines(escapePlain) {
		blocks = append(blocks, text(line, false))
	}
	if m.Source != "" {
		blocks = append(blocks, text(fit(m.Source, nameLimit, escapePlain), true))
	}
	return object{"type": "message", "attachments": []object{{
		"contentType": "application/vnd.microsoft.card.adaptive",
		"content": object{
			"$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2",
			"msteams": object{"width": "Full"}, "body": blocks,
		},
	}}}
}

// pagerDutyEvents makes an Events API v2 event for each error group, so that each is deduplicated and resolved
// separately. One more event covers the groups that did not fit in the message. The text is escaped, because
// PagerDuty passes it on to chat services.
func pagerDutyEvents(m *Message, routingKey string) ([]request, error) {
	source := fit(cmp.Or(m.Source, "delay-scheduler"), nameLimit, escapePlain)
	var requests []request
	for i, line := range m.lines(escapePlain) {
		payload := object{"summary": line, "source": source, "severity": "error", "timestamp": m.Time.Format(time.RFC3339)}
		key := m.ID
		groups := m.More
		if i < len(m.Alerts) {
			a := &m.Alerts[i]
			g := &m.Alerts[i].Group
			key = a.subject()
			groups = a.groups()
			payload["component"] = fit(g.Topic, topicLimit, escapePlain)
			payload["class"] = fit(cmp.Or(g.Class, g.Reason), nameLimit, escapePlain)
			payload["custom_details"] = object{
				"kind": a.Kind, "group": g.ID, "open": g.Open,
				"reason": fit(g.Reason, nameLimit, escapePlain), "pattern": fit(g.Pattern, lineLimit, escapePlain),
			}
		} else {
			payload["summary"] = fmt.Sprintf("dead letters: %d more error groups have alerts (dlq groups)", m.More)
		}
		body, err := json.Marshal(object{"routing_key": routingKey, "event_action": "trigger", "dedup_key": source + "/" + key, "payload": payload})
		if err != nil {
			return nil, err
		}
		requests = append(requests, request{fmt.Sprintf("%s-%d", m.ID, i+1), body, groups})
	}
	return requests, nil
}
