package preflight

import "fmt"

// IDRetryReader is the ID of the findings about other consumer groups on a retry topic.
const IDRetryReader = "retry_topic_reader"

// ReaderSearch is the result of a search for consumer groups, other than schedulers, on the retry topics.
type ReaderSearch struct {
	Found []Reader
	Err   string // why the search is incomplete
}

// Reader is a consumer group that subscribes to a retry topic, or has commits for it.
type Reader struct {
	Topic, Group string
	// Subscribed means that a member subscribes to the topic now. Otherwise the group has commits for the topic,
	// and it has no members or their subscriptions are unknown.
	Subscribed bool
}

// retryReaders warns of a retry topic that the scheduler shares with a framework's own retry consumer. It is no
// failure, because the other group may only archive or monitor the topic.
func (j *judge) retryReaders() {
	search := j.RetryReaders
	if search == nil {
		return
	}
	const (
		effect   = "if that is a retry consumer, such as Spring's @RetryableTopic, it gets other groups' failures, and the scheduler repeats its retries"
		separate = "give the scheduler and the consumers that use it a retry topic of another name, and let no source match this one"
	)
	for _, r := range search.Found {
		if r.Subscribed {
			j.add(IDRetryReader, Warn, r.Topic, fmt.Sprintf("consumer group %q also reads this retry topic: %s", r.Group, effect),
				separate+"; or remove that group's retry consumer")
			continue
		}
		j.add(IDRetryReader, Warn, r.Topic, fmt.Sprintf("consumer group %q has commits for this retry topic, and may read it again: %s", r.Group, effect),
			"if that group is retired, delete it once the scheduler runs and holds no record; otherwise "+separate)
	}
	const grant = "grant DESCRIBE on the cluster and on all groups (scheduler topics acls --checks)"
	open := j.Security.Known && !j.Security.Secured
	switch {
	case search.Err != "":
		j.add(IDRetryReader, Unknown, "retry topics", "the search for other groups that read them is incomplete: "+search.Err,
			"check again, and if access was denied, "+grant)
	case !open && !j.Cluster.Has(opDescribe):
		j.add(IDRetryReader, Unknown, "retry topics", "a group that reads them may be hidden: brokers list only the groups that this principal may describe", grant)
	case len(search.Found) == 0:
		j.add(IDRetryReader, Pass, "retry topics", "no other consumer group reads them", "")
	}
}
