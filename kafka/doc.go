// Package kafka connects the scheduler and Go services to Kafka. Services need only
// [NewDelayProducer] and [NewRetryConsumer]. Outside tests and benchmarks, only this directory imports sarama.
//
// [Admin], [BrokerClock], [Writer], [DelayProducer] and [RetryConsumer] are implemented here. The other types
// forward to a package under internal, whose package comment explains the design:
//
//	connection  Options, Security, Client
//	produce     Producer, Transactor
//	fetch       Fetcher
//	group       Group
//	exactlyonce ExactlyOnce, which joins produce and group
//
// They are defined types rather than aliases, so that internal methods stay private and the
// compatibility test can compare them. A new option needs a field in both packages.
//
// This package classifies errors, but never decides what happens to a record or when it is due.
// Every type waits for its goroutines in Close, or before Run returns.
package kafka
