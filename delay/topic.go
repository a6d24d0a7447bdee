package delay

// The conventional names, which add to that of the business topic.
const (
	delaySuffix      = "-delay"
	retrySuffix      = "-retry"
	deadLetterSuffix = "-dlq"
	redeliverySuffix = "-redelivery"
	ladderMark       = ".retry."
)

// RetryTopic is where consumers put the failed records of a topic.
func RetryTopic(topic string) string { return topic + retrySuffix }

// LadderTopic is the retry topic of one rung: payments.retry.30s.
func LadderTopic(topic, rung string) string { return topic + ladderMark + rung }

// DeadLetterTopic is where the dead letters of a topic go.
func DeadLetterTopic(topic string) string { return topic + deadLetterSuffix }

// RedeliveryTopic is where the retries of one consumer group come back to. Only that
// group reads it, beside the topic itself.
func RedeliveryTopic(topic, group string) string { return topic + "-" + group + redeliverySuffix }

// ValidRung says whether a ladder topic may end so: a duration such as 30s, or a number.
func ValidRung(rung string) bool { return isRung(rung) }
