package deadletter

import (
	"strings"

	"delay-scheduler/delay"
)

const whyUnborn = "the dead letter has no original topic: name the target with --to TOPIC"

// destination is topicFor, unless the dead letter's route overrides or forbids that.
func (t Target) destination(born, group string, route delay.Route) (topic, why string) {
	byDefault := t == Target{}
	switch {
	case route.Doubt != "" && t.Topic == "" && (route.Target == "" || byDefault):
		return "", route.Doubt + ": name the topic with --to TOPIC"
	case route.Target != "" && byDefault:
		return route.Target, ""
	}
	return t.topicFor(born, group)
}

// topicFor names the topic where a dead letter goes that was born in a topic and had failed
// for a group, if it says so; or why there is none.
func (t Target) topicFor(born, group string) (topic, why string) {
	switch {
	case t.Topic != "":
		return t.Topic, ""
	case born == "":
		return "", whyUnborn
	}
	business := (&delay.Rules{}).Business(born)
	switch {
	case t.Retry:
		return delay.RetryTopic(business), ""
	case t.Redelivery != "":
		return delay.RedeliveryTopic(business, t.Redelivery), ""
	case group != "" && !t.Original:
		return delay.RedeliveryTopic(business, group), ""
	case strings.HasSuffix(born, delaySuffix):
		return born, "" // It never left, and still has to.
	}
	// Nobody is born in a retry topic: somebody has put it there and not said where it was from.
	return business, ""
}

// delaySuffix is that of topics whose records are sent on when they are due.
const delaySuffix = "-delay"
