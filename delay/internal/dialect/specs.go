package dialect

// Specs lists all known failure headers in order of precedence, so the scheduler's own headers come first.
var Specs = []Spec{
	{Name: "original-topic", Field: OriginTopic, OnDeadLetter: true},
	{Name: "original-partition", Field: OriginPartition, Encoding: Decimal, OnDeadLetter: true},
	{Name: "original-offset", Field: OriginOffset, Encoding: Decimal, OnDeadLetter: true},
	{Name: "initial-offset", Field: OriginOffset, Encoding: Decimal},
	{Name: "target-group", Field: Group},
	{Name: "retry-count", Field: Failures, Encoding: Decimal, OnDeadLetter: true},
	{Name: "first-failure-time", Field: FirstFailure, Encoding: Decimal},
	{Name: "last-error-class", Field: ErrorClass, OnDeadLetter: true},
	{Name: "last-error-msg", Field: ErrorMessage, OnDeadLetter: true},
	{Name: "error-stack", Field: ErrorStack, OnDeadLetter: true},
	{Name: "retry-attempt", Field: LastRetry, Encoding: Decimal, Bias: -1},
	{Name: "retry-excused", Field: Other},
	{Name: "previous-topic", Field: PreviousTopic},
	{Name: "dlq-reason", Field: DLQReason},
	{Name: "dlq-detail", Field: DLQDetail},
	{Name: "dlq-time", Field: DLQTime, Encoding: Decimal},
	{Name: "dlq-pointer", Field: DLQPointer},
	{Name: "replay-count", Field: ReplayCount, Encoding: Decimal},
	{Name: "replayed-from", Field: ReplayedFrom},
	{Name: "replay-time", Field: ReplayTime, Encoding: Decimal},

	{Name: "original.topic", Dialect: Dotted, Field: OriginTopic, FirstWins: true, OnDeadLetter: true},
	{Name: "original.partition", Dialect: Dotted, Field: OriginPartition, Encoding: Decimal, FirstWins: true, OnDeadLetter: true},
	{Name: "original.offset", Dialect: Dotted, Field: OriginOffset, Encoding: Decimal, FirstWins: true, OnDeadLetter: true},
	{Name: dottedCount, Dialect: Dotted, Field: Failures, Encoding: Decimal, OnDeadLetter: true},
	{Name: "error.timestamp", Dialect: Dotted, Field: FirstFailure, Encoding: Decimal, FirstWins: true, OnDeadLetter: true},
	{Name: "error.class", Dialect: Dotted, Field: ErrorClass, OnDeadLetter: true},
	{Name: "error.message", Dialect: Dotted, Field: ErrorMessage, OnDeadLetter: true},
	{Name: "previous.topic", Dialect: Dotted, Field: PreviousTopic},
	{Name: "replay.from-dlq", Dialect: Dotted, Field: ReplayedFrom},
	{Name: "replay.timestamp", Dialect: Dotted, Field: ReplayTime, Encoding: Decimal},

	// Spring Kafka's attempts header holds the number of the next attempt, counting the first delivery as 1.
	// Spring encodes timestamps with BigInteger.toByteArray.
	{Name: SpringAttempts, Dialect: SpringKafka, Field: Failures, Encoding: Int32, Bias: 1, OnDeadLetter: true},
	{Name: "retry_topic-original-timestamp", Dialect: SpringKafka, Field: FirstFailure, Encoding: BigInteger, FirstWins: true},
	{Name: SpringDue, Dialect: SpringKafka, Field: NextDue, Encoding: BigInteger},
	{Name: "kafka_original-topic", Dialect: SpringRetry, Field: OriginTopic, FirstWins: true},
	{Name: "kafka_original-partition", Dialect: SpringRetry, Field: OriginPartition, Encoding: Int32, FirstWins: true},
	{Name: "kafka_original-offset", Dialect: SpringRetry, Field: OriginOffset, Encoding: Int64, FirstWins: true},
	{Name: "kafka_original-timestamp", Dialect: SpringRetry, Field: Other, Encoding: Int64},
	{Name: "kafka_original-timestamp-type", Dialect: SpringRetry, Field: Other},
	// Spring wraps the listener's exception, so the cause's class is preferred.
	{Name: "kafka_exception-cause-fqcn", Dialect: SpringRetry, Field: ErrorClass},
	{Name: "kafka_exception-fqcn", Dialect: SpringRetry, Field: ErrorClass},
	{Name: "kafka_exception-message", Dialect: SpringRetry, Field: ErrorMessage},
	{Name: "kafka_exception-stacktrace", Dialect: SpringRetry, Field: ErrorStack},
	{Name: "kafka_dlt-original-topic", Dialect: SpringKafka, Field: OriginTopic, FirstWins: true, OnDeadLetter: true},
	{Name: "kafka_dlt-original-partition", Dialect: SpringKafka, Field: OriginPartition, Encoding: Int32, FirstWins: true, OnDeadLetter: true},
	{Name: "kafka_dlt-original-offset", Dialect: SpringKafka, Field: OriginOffset, Encoding: Int64, FirstWins: true, OnDeadLetter: true},
	{Name: "kafka_dlt-original-timestamp", Dialect: SpringKafka, Field: OriginTime, Encoding: Int64, FirstWins: true, OnDeadLetter: true},
	{Name: "kafka_dlt-original-timestamp-type", Dialect: SpringKafka, Field: OriginTimeType, FirstWins: true, OnDeadLetter: true},
	{Name: "kafka_dlt-original-consumer-group", Dialect: SpringKafka, Field: Group, OnDeadLetter: true},
	{Name: "kafka_dlt-exception-cause-fqcn", Dialect: SpringKafka, Field: ErrorClass, OnDeadLetter: true},
	{Name: "kafka_dlt-exception-fqcn", Dialect: SpringKafka, Field: ErrorClass, OnDeadLetter: true},
	{Name: "kafka_dlt-exception-message", Dialect: SpringKafka, Field: ErrorMessage, OnDeadLetter: true},
	{Name: "kafka_dlt-exception-stacktrace", Dialect: SpringKafka, Field: ErrorStack, OnDeadLetter: true},
	// Spring uses separate headers for a key that cannot be deserialised.
	{Name: "kafka_dlt-key-exception-fqcn", Dialect: SpringKafka, Field: ErrorClass},
	{Name: "kafka_dlt-key-exception-message", Dialect: SpringKafka, Field: ErrorMessage},
	{Name: "kafka_dlt-key-exception-stacktrace", Dialect: SpringKafka, Field: ErrorStack},
	// These two headers are listed so that a replay removes them. Spring fails any record that has them, even a valid one.
	{Name: "springDeserializerExceptionKey", Dialect: SpringKafka, Field: Other},
	{Name: "springDeserializerExceptionValue", Dialect: SpringKafka, Field: Other},

	{Name: "x-original-topic", Dialect: SpringCloudStream, Field: OriginTopic, FirstWins: true, OnDeadLetter: true},
	{Name: "x-original-partition", Dialect: SpringCloudStream, Field: OriginPartition, Encoding: Int32, FirstWins: true, OnDeadLetter: true},
	{Name: "x-original-offset", Dialect: SpringCloudStream, Field: OriginOffset, Encoding: Int64, FirstWins: true, OnDeadLetter: true},
	{Name: "x-original-timestamp", Dialect: SpringCloudStream, Field: OriginTime, Encoding: Int64, FirstWins: true, OnDeadLetter: true},
	{Name: "x-original-timestamp-type", Dialect: SpringCloudStream, Field: OriginTimeType, FirstWins: true, OnDeadLetter: true},
	{Name: "x-exception-fqcn", Dialect: SpringCloudStream, Field: ErrorClass, OnDeadLetter: true},
	{Name: "x-exception-message", Dialect: SpringCloudStream, Field: ErrorMessage, OnDeadLetter: true},
	{Name: "x-exception-stacktrace", Dialect: SpringCloudStream, Field: ErrorStack, OnDeadLetter: true},

	{Name: "__connect.errors.topic", Dialect: KafkaConnect, Field: OriginTopic, FirstWins: true, OnDeadLetter: true},
	{Name: "__connect.errors.partition", Dialect: KafkaConnect, Field: OriginPartition, Encoding: Decimal, FirstWins: true, OnDeadLetter: true},
	{Name: "__connect.errors.offset", Dialect: KafkaConnect, Field: OriginOffset, Encoding: Decimal, FirstWins: true, OnDeadLetter: true},
	{Name: "__connect.errors.exception.class.name", Dialect: KafkaConnect, Field: ErrorClass, OnDeadLetter: true},
	{Name: "__connect.errors.exception.message", Dialect: KafkaConnect, Field: ErrorMessage, OnDeadLetter: true},
	{Name: "__connect.errors.exception.stacktrace", Dialect: KafkaConnect, Field: ErrorStack, OnDeadLetter: true},
	{Name: "__connect.errors.connector.name", Dialect: KafkaConnect, Field: Other},
	{Name: "__connect.errors.task.id", Dialect: KafkaConnect, Field: Other},
	{Name: "__connect.errors.stage", Dialect: KafkaConnect, Field: Other},
	{Name: "__connect.errors.class.name", Dialect: KafkaConnect, Field: Other},

	// SmallRye prepends headers at each failure, so the last one gives the record's origin and the first its newest failure.
	// SmallRye's retry count is 0 after the first failure, hence the Bias of -1.
	{Name: SmallRyeCount, Dialect: SmallRye, Field: Failures, Encoding: Decimal, Bias: -1},
	{Name: "delayed-retry-first-processing-timestamp", Dialect: SmallRye, Field: FirstFailure, Encoding: Decimal},
	{Name: "delayed-retry-topic", Dialect: SmallRyeRetry, Field: OriginTopic},
	{Name: "delayed-retry-partition", Dialect: SmallRyeRetry, Field: OriginPartition, Encoding: Decimal},
	{Name: "delayed-retry-offset", Dialect: SmallRyeRetry, Field: OriginOffset, Encoding: Decimal},
	{Name: "delayed-retry-exception-class-name", Dialect: SmallRyeRetry, Field: ErrorClass, FirstWins: true},
	{Name: "delayed-retry-reason", Dialect: SmallRyeRetry, Field: ErrorMessage, FirstWins: true},
	{Name: "dead-letter-topic", Dialect: SmallRye, Field: OriginTopic, OnDeadLetter: true},
	{Name: "dead-letter-partition", Dialect: SmallRye, Field: OriginPartition, Encoding: Decimal, OnDeadLetter: true},
	{Name: "dead-letter-offset", Dialect: SmallRye, Field: OriginOffset, Encoding: Decimal, OnDeadLetter: true},
	{Name: "dead-letter-exception-class-name", Dialect: SmallRye, Field: ErrorClass, FirstWins: true, OnDeadLetter: true},
	{Name: "dead-letter-reason", Dialect: SmallRye, Field: ErrorMessage, FirstWins: true, OnDeadLetter: true},
	{Name: "delayed-retry-original-timestamp", Dialect: SmallRyeRetry, Field: Other, Encoding: Decimal},
	{Name: "delayed-retry-cause-class-name", Dialect: SmallRyeRetry, Field: Other},
	{Name: "delayed-retry-cause", Dialect: SmallRyeRetry, Field: Other},
	{Name: "dead-letter-cause-class-name", Dialect: SmallRye, Field: Other},
	{Name: "dead-letter-cause", Dialect: SmallRye, Field: Other},

	{Name: "__dlq.errors.topic", Dialect: ShareGroup, Field: OriginTopic},
	{Name: "__dlq.errors.partition", Dialect: ShareGroup, Field: OriginPartition, Encoding: Decimal},
	{Name: "__dlq.errors.offset", Dialect: ShareGroup, Field: OriginOffset, Encoding: Decimal},
	{Name: "__dlq.errors.group", Dialect: ShareGroup, Field: Group},
	{Name: "__dlq.errors.delivery.count", Dialect: ShareGroup, Field: Failures, Encoding: Decimal},
	{Name: "__dlq.errors.message", Dialect: ShareGroup, Field: ErrorMessage},

	{Name: "__streams.errors.topic", Dialect: KafkaStreams, Field: OriginTopic, FirstWins: true},
	{Name: "__streams.errors.partition", Dialect: KafkaStreams, Field: OriginPartition, Encoding: Decimal, FirstWins: true},
	{Name: "__streams.errors.offset", Dialect: KafkaStreams, Field: OriginOffset, Encoding: Decimal, FirstWins: true},
	{Name: "__streams.errors.exception", Dialect: KafkaStreams, Field: ErrorClass},
	{Name: "__streams.errors.message", Dialect: KafkaStreams, Field: ErrorMessage},
	{Name: "__streams.errors.stacktrace", Dialect: KafkaStreams, Field: ErrorStack},
}

// NativeOriginSpecs counts the first entries of Specs: original-topic, original-partition and original-offset.
const NativeOriginSpecs = 3

// The header names that code outside Specs refers to.
const (
	dottedCount    = "retry.count"
	SpringAttempts = "retry_topic-attempts"
	SpringDue      = "retry_topic-backoff-timestamp"
	SmallRyeCount  = "delayed-retry-count"
)

var byName = func() map[string]*Spec {
	named := make(map[string]*Spec, len(Specs))
	for i := range Specs {
		t := &Specs[i]
		t.Key = []byte(t.Name)
		t.rank = i
		named[t.Name] = t
	}
	return named
}()

// Counter returns the header in which framework d counts retries, or nil if the scheduler does not write that header.
func (d ID) Counter() *Spec {
	switch d {
	case Dotted:
		return byName[dottedCount]
	case SpringKafka:
		return byName[SpringAttempts]
	}
	return nil
}

// Lookup returns the Spec of a header name, or nil if it is not a failure header.
func Lookup(name []byte) *Spec { return byName[string(name)] }
