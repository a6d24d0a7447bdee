package delay

// Dialect is another framework's way to say in headers how a record failed. What all of
// them say is understood on retry sources and in dead letters, where ours say nothing; one
// can be written beside ours (see Rules).
type Dialect uint8

// The dialects that can be written.
const (
	NoDialect Dialect = iota // ours alone
	Dotted
	SpringKafka
	SpringCloudStream
	KafkaConnect
	SmallRye
	// And those that are only read: what retry topics of Spring Kafka and SmallRye have
	// instead, what brokers write for share groups (KIP-1191), and Kafka Streams (KIP-1034).
	springRetry
	smallRyeRetry
	shareGroup
	kafkaStreams
)

var dialectNames = [...]string{
	NoDialect: "", Dotted: "dotted", SpringKafka: "spring", SpringCloudStream: "spring-cloud-stream",
	KafkaConnect: "connect", SmallRye: "smallrye",
}

// DialectNamed finds a dialect that can be written by its name in the configuration,
// where nothing stands for NoDialect.
func DialectNamed(name string) (Dialect, bool) {
	for d, known := range dialectNames {
		if known == name {
			return Dialect(d), true
		}
	}
	return NoDialect, false
}

// fact is what a header tells of a record.
type fact uint8

const (
	bornTopic fact = iota // where the record was born
	bornPartition
	bornOffset
	bornTime     // the timestamp it had there
	bornTimeType // and whose that was
	failedGroup  // the consumer group that it failed
	failures     // failed attempts so far
	firstFailure // when the first of them was
	nextDue      // when the next attempt is due
	errorClass   // of the newest failure, like the next two
	errorMessage
	errorStack
	// What follows is only asked of dead letters.
	lastRetry     // the number of the last retry that was sent
	previousTopic // the hop before
	deathReason
	deathDetail
	deathTime
	pointsTo // where the record is that was too large
	replays  // how often it was replayed before it died here
	replayedFrom
	replayedAt
	aside // all else that goes along with a failure
	facts // how many there are
)

// form is how the value of a header is written.
type form uint8

const (
	asText    form = iota
	asDecimal      // read like our own numbers
	// What ByteBuffer and BigInteger make of a number. The header's name says that it is
	// one, so any length up to 8 bytes is read, and nothing is taken for text.
	asInt32
	asInt64
	asBigInteger
)

// term is a header that tells something of a failure.
type term struct {
	name    string
	dialect Dialect
	fact    fact
	form    form
	// first says that of a repeated header the first counts. Who appends what is new has
	// the birth there, and the newest failure at the end.
	first bool
	// ahead is how much more the header counts than the failures so far.
	ahead int64
	// dead says that dead letters get the header where its dialect is written.
	dead bool

	key  []byte // name
	rank int    // its place in terms
}

// terms are all that are known. Of those that tell the same the first one here counts:
// ours.
var terms = []term{
	{name: HeaderOriginalTopic, fact: bornTopic, dead: true},
	{name: HeaderOriginalPartition, fact: bornPartition, form: asDecimal, dead: true},
	{name: HeaderOriginalOffset, fact: bornOffset, form: asDecimal, dead: true},
	{name: HeaderInitialOffset, fact: bornOffset, form: asDecimal},
	{name: HeaderTargetGroup, fact: failedGroup},
	{name: HeaderRetryCount, fact: failures, form: asDecimal, dead: true},
	{name: HeaderFirstFailureTime, fact: firstFailure, form: asDecimal},
	{name: HeaderLastErrorClass, fact: errorClass, dead: true},
	{name: HeaderLastErrorMsg, fact: errorMessage, dead: true},
	{name: HeaderErrorStack, fact: errorStack, dead: true},
	{name: HeaderRetryAttempt, fact: lastRetry, form: asDecimal, ahead: -1},
	{name: HeaderRetryExcused, fact: aside},
	{name: HeaderPreviousTopic, fact: previousTopic},
	{name: HeaderDLQReason, fact: deathReason},
	{name: HeaderDLQDetail, fact: deathDetail},
	{name: HeaderDLQTime, fact: deathTime, form: asDecimal},
	{name: HeaderDLQPointer, fact: pointsTo},
	{name: HeaderReplayCount, fact: replays, form: asDecimal},
	{name: HeaderReplayedFrom, fact: replayedFrom},
	{name: HeaderReplayTime, fact: replayedAt, form: asDecimal},

	{name: "original.topic", dialect: Dotted, fact: bornTopic, first: true, dead: true},
	{name: "original.partition", dialect: Dotted, fact: bornPartition, form: asDecimal, first: true, dead: true},
	{name: "original.offset", dialect: Dotted, fact: bornOffset, form: asDecimal, first: true, dead: true},
	{name: headerDottedCount, dialect: Dotted, fact: failures, form: asDecimal, dead: true},
	{name: "error.timestamp", dialect: Dotted, fact: firstFailure, form: asDecimal, first: true, dead: true},
	{name: "error.class", dialect: Dotted, fact: errorClass, dead: true},
	{name: "error.message", dialect: Dotted, fact: errorMessage, dead: true},
	{name: "previous.topic", dialect: Dotted, fact: previousTopic},
	{name: "replay.from-dlq", dialect: Dotted, fact: replayedFrom},
	{name: "replay.timestamp", dialect: Dotted, fact: replayedAt, form: asDecimal},

	// Spring Kafka counts attempts from the one that failed first, and writes the number of
	// the next; its times are those of BigInteger.toByteArray.
	{name: headerSpringAttempts, dialect: SpringKafka, fact: failures, form: asInt32, ahead: 1, dead: true},
	{name: "retry_topic-original-timestamp", dialect: SpringKafka, fact: firstFailure, form: asBigInteger, first: true},
	{name: headerSpringDue, dialect: SpringKafka, fact: nextDue, form: asBigInteger},
	{name: "kafka_original-topic", dialect: springRetry, fact: bornTopic, first: true},
	{name: "kafka_original-partition", dialect: springRetry, fact: bornPartition, form: asInt32, first: true},
	{name: "kafka_original-offset", dialect: springRetry, fact: bornOffset, form: asInt64, first: true},
	{name: "kafka_original-timestamp", dialect: springRetry, fact: aside, form: asInt64},
	{name: "kafka_original-timestamp-type", dialect: springRetry, fact: aside},
	// What fails is wrapped, so the cause says more than the exception.
	{name: "kafka_exception-cause-fqcn", dialect: springRetry, fact: errorClass},
	{name: "kafka_exception-fqcn", dialect: springRetry, fact: errorClass},
	{name: "kafka_exception-message", dialect: springRetry, fact: errorMessage},
	{name: "kafka_exception-stacktrace", dialect: springRetry, fact: errorStack},
	{name: "kafka_dlt-original-topic", dialect: SpringKafka, fact: bornTopic, first: true, dead: true},
	{name: "kafka_dlt-original-partition", dialect: SpringKafka, fact: bornPartition, form: asInt32, first: true, dead: true},
	{name: "kafka_dlt-original-offset", dialect: SpringKafka, fact: bornOffset, form: asInt64, first: true, dead: true},
	{name: "kafka_dlt-original-timestamp", dialect: SpringKafka, fact: bornTime, form: asInt64, first: true, dead: true},
	{name: "kafka_dlt-original-timestamp-type", dialect: SpringKafka, fact: bornTimeType, first: true, dead: true},
	{name: "kafka_dlt-original-consumer-group", dialect: SpringKafka, fact: failedGroup, dead: true},
	{name: "kafka_dlt-exception-cause-fqcn", dialect: SpringKafka, fact: errorClass, dead: true},
	{name: "kafka_dlt-exception-fqcn", dialect: SpringKafka, fact: errorClass, dead: true},
	{name: "kafka_dlt-exception-message", dialect: SpringKafka, fact: errorMessage, dead: true},
	{name: "kafka_dlt-exception-stacktrace", dialect: SpringKafka, fact: errorStack, dead: true},
	// A key that cannot be deserialised has its own.
	{name: "kafka_dlt-key-exception-fqcn", dialect: SpringKafka, fact: errorClass},
	{name: "kafka_dlt-key-exception-message", dialect: SpringKafka, fact: errorMessage},
	{name: "kafka_dlt-key-exception-stacktrace", dialect: SpringKafka, fact: errorStack},
	// Left over, they would have its deserialiser fail whatever the payload is.
	{name: "springDeserializerExceptionKey", dialect: SpringKafka, fact: aside},
	{name: "springDeserializerExceptionValue", dialect: SpringKafka, fact: aside},

	{name: "x-original-topic", dialect: SpringCloudStream, fact: bornTopic, first: true, dead: true},
	{name: "x-original-partition", dialect: SpringCloudStream, fact: bornPartition, form: asInt32, first: true, dead: true},
	{name: "x-original-offset", dialect: SpringCloudStream, fact: bornOffset, form: asInt64, first: true, dead: true},
	{name: "x-original-timestamp", dialect: SpringCloudStream, fact: bornTime, form: asInt64, first: true, dead: true},
	{name: "x-original-timestamp-type", dialect: SpringCloudStream, fact: bornTimeType, first: true, dead: true},
	{name: "x-exception-fqcn", dialect: SpringCloudStream, fact: errorClass, dead: true},
	{name: "x-exception-message", dialect: SpringCloudStream, fact: errorMessage, dead: true},
	{name: "x-exception-stacktrace", dialect: SpringCloudStream, fact: errorStack, dead: true},

	{name: "__connect.errors.topic", dialect: KafkaConnect, fact: bornTopic, first: true, dead: true},
	{name: "__connect.errors.partition", dialect: KafkaConnect, fact: bornPartition, form: asDecimal, first: true, dead: true},
	{name: "__connect.errors.offset", dialect: KafkaConnect, fact: bornOffset, form: asDecimal, first: true, dead: true},
	{name: "__connect.errors.exception.class.name", dialect: KafkaConnect, fact: errorClass, dead: true},
	{name: "__connect.errors.exception.message", dialect: KafkaConnect, fact: errorMessage, dead: true},
	{name: "__connect.errors.exception.stacktrace", dialect: KafkaConnect, fact: errorStack, dead: true},
	{name: "__connect.errors.connector.name", dialect: KafkaConnect, fact: aside},
	{name: "__connect.errors.task.id", dialect: KafkaConnect, fact: aside},
	{name: "__connect.errors.stage", dialect: KafkaConnect, fact: aside},
	{name: "__connect.errors.class.name", dialect: KafkaConnect, fact: aside},

	// SmallRye puts what is new before what was there: the birth is last, the newest
	// failure first. Its count begins with 0 at the first failure.
	{name: headerSmallRyeCount, dialect: SmallRye, fact: failures, form: asDecimal, ahead: -1},
	{name: "delayed-retry-first-processing-timestamp", dialect: SmallRye, fact: firstFailure, form: asDecimal},
	{name: "delayed-retry-topic", dialect: smallRyeRetry, fact: bornTopic},
	{name: "delayed-retry-partition", dialect: smallRyeRetry, fact: bornPartition, form: asDecimal},
	{name: "delayed-retry-offset", dialect: smallRyeRetry, fact: bornOffset, form: asDecimal},
	{name: "delayed-retry-exception-class-name", dialect: smallRyeRetry, fact: errorClass, first: true},
	{name: "delayed-retry-reason", dialect: smallRyeRetry, fact: errorMessage, first: true},
	{name: "dead-letter-topic", dialect: SmallRye, fact: bornTopic, dead: true},
	{name: "dead-letter-partition", dialect: SmallRye, fact: bornPartition, form: asDecimal, dead: true},
	{name: "dead-letter-offset", dialect: SmallRye, fact: bornOffset, form: asDecimal, dead: true},
	{name: "dead-letter-exception-class-name", dialect: SmallRye, fact: errorClass, first: true, dead: true},
	{name: "dead-letter-reason", dialect: SmallRye, fact: errorMessage, first: true, dead: true},
	{name: "delayed-retry-original-timestamp", dialect: smallRyeRetry, fact: aside, form: asDecimal},
	{name: "delayed-retry-cause-class-name", dialect: smallRyeRetry, fact: aside},
	{name: "delayed-retry-cause", dialect: smallRyeRetry, fact: aside},
	{name: "dead-letter-cause-class-name", dialect: SmallRye, fact: aside},
	{name: "dead-letter-cause", dialect: SmallRye, fact: aside},

	{name: "__dlq.errors.topic", dialect: shareGroup, fact: bornTopic},
	{name: "__dlq.errors.partition", dialect: shareGroup, fact: bornPartition, form: asDecimal},
	{name: "__dlq.errors.offset", dialect: shareGroup, fact: bornOffset, form: asDecimal},
	{name: "__dlq.errors.group", dialect: shareGroup, fact: failedGroup},
	{name: "__dlq.errors.delivery.count", dialect: shareGroup, fact: failures, form: asDecimal},
	{name: "__dlq.errors.message", dialect: shareGroup, fact: errorMessage},

	{name: "__streams.errors.topic", dialect: kafkaStreams, fact: bornTopic, first: true},
	{name: "__streams.errors.partition", dialect: kafkaStreams, fact: bornPartition, form: asDecimal, first: true},
	{name: "__streams.errors.offset", dialect: kafkaStreams, fact: bornOffset, form: asDecimal, first: true},
	{name: "__streams.errors.exception", dialect: kafkaStreams, fact: errorClass},
	{name: "__streams.errors.message", dialect: kafkaStreams, fact: errorMessage},
	{name: "__streams.errors.stacktrace", dialect: kafkaStreams, fact: errorStack},
}

// termsOfBirth are the first of them: ours that say where the record was born.
const termsOfBirth = 3

const (
	headerDottedCount    = "retry.count"
	headerSpringAttempts = "retry_topic-attempts"
	headerSpringDue      = "retry_topic-backoff-timestamp"
	headerSmallRyeCount  = "delayed-retry-count"
)

// termNamed finds a term by its header's name.
var termNamed = func() map[string]*term {
	named := make(map[string]*term, len(terms))
	for i := range terms {
		t := &terms[i]
		t.key, t.rank = []byte(t.name), i
		named[t.name] = t
	}
	return named
}()

// counter is the header that counts the attempts of a record on its way; nil: the dialect
// has none.
func (d Dialect) counter() *term {
	switch d {
	case Dotted:
		return termNamed[headerDottedCount]
	case SpringKafka:
		return termNamed[headerSpringAttempts]
	}
	return nil
}
