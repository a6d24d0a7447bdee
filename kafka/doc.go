// Package kafka is the Go client. [NewDelayProducer] writes timers, cancels and schedules, and [NewRetryConsumer] runs a handler
// whose failures are retried. [NewProducer] and [NewWriter] write ordinary records.
//
// Every type waits for its goroutines in Close, or before Run returns.
package kafka
