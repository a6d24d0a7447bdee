package deadletter

import (
	"strings"

	"delay-scheduler/delay"
)

const whyNoOrigin = "the dead letter has no original topic: name the target with --to TOPIC"

// destination is topicFor, unless the dead letter's route overrides or forbids that.
func (t Target) destination(origin, group string, route delay.Route) (topic, why string) {
	byDefault := t == Target{}
	switch {
	case route.Doubt != "" && t.Topic == "" && (route.Target == "" || byDefault):
		return "", route.Doubt + ": name the topic with --to TOPIC"
	case route.Target != "" && byDefault:
		return route.Target, ""
	}
	return t.topicFor(origin, group)
}

// topicFor returns the target for an original topic and a failed consumer group, or why there is none.
func (t Target) topicFor(origin, group string) (topic, why string) {
	switch {
	case t.Topic != "":
		return t.Topic, ""
	case origin == "":
		return "", whyNoOrigin
	}
	business := (&delay.Rules{}).Business(origin)
	switch {
	case t.Retry:
		return delay.RetryTopic(business), ""
	case t.Redelivery != "":
		return delay.RedeliveryTopic(business, t.Redelivery), ""
	case group != "" && !t.Original:
		return delay.RedeliveryTopic(business, group), ""
	case strings.HasSuffix(origin, delaySuffix):
		return origin, "" // It was never delivered and still needs its delay.
	}
	// A retry topic is the origin only if a producer omitted original-topic.
	return business, ""
}

const delaySuffix = "-delay"
