// Package redelivery finds the redelivery topics that no consumer group reads, as after a group was renamed. The monitor,
// "scheduler check" and the plan of a replay share its decision. It keeps no state between calls.
package redelivery

import (
	"context"
	"slices"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/setup"
)

// Suffix ends the name of every redelivery topic.
const Suffix = "-redelivery"

// IsPattern reports whether an entry of targets.allow is a pattern for redelivery topics, such as orders-*-redelivery.
func IsPattern(entry string) bool {
	return strings.HasSuffix(entry, Suffix) && strings.ContainsAny(entry, "*?")
}

// Topic is a redelivery topic, with the business topic and the consumer group in its name.
type Topic struct{ Name, Business, Group string }

// Split splits the name of a redelivery topic into business topic and consumer group. The
// longest business topic wins: orders-eu-billing-redelivery belongs to orders-eu, not to orders.
func Split(name string, businesses []string) (business, group string) {
	head, ok := strings.CutSuffix(name, Suffix)
	if !ok {
		return "", ""
	}
	for _, b := range businesses {
		g, ok := strings.CutPrefix(head, b+"-")
		matches := ok && g != ""
		if matches && len(b) > len(business) {
			business = b
			group = g
		}
	}
	return business, group
}

// Owner returns the topic among all of a cluster to which a redelivery topic belongs, or "". Unlike Split with our own business
// topics, it does not mistake another scheduler's orders-eu-billing-redelivery for a topic of orders.
func Owner(name string, all []string) string {
	if !strings.HasSuffix(name, Suffix) {
		return ""
	}
	isStage := func(topic string) bool { // The group retry-worker does not make its topic one of orders-retry.
		business, _ := delay.Locate(topic)
		return business != topic
	}
	business, _ := Split(name, slices.DeleteFunc(slices.Clone(all), isStage))
	return business
}

// List returns the redelivery topics of the sources' business topics.
func List(ctx context.Context, admin *kafkaadmin.Admin, sources *setup.Sources) ([]Topic, error) {
	all, err := admin.Topics(ctx)
	if err != nil {
		return nil, err
	}
	var businesses []string
	for _, t := range all {
		if sources.IsSource(t.Name) {
			business, _ := sources.Locate(t.Name)
			businesses = append(businesses, business)
		}
	}
	var topics []Topic
	for _, t := range all {
		if business, group := Split(t.Name, businesses); group != "" && !sources.IsSource(t.Name) {
			topics = append(topics, Topic{Name: t.Name, Business: business, Group: group})
		}
	}
	return topics, nil
}
