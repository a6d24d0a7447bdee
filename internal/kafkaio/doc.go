// Package kafkaio has the types and interfaces of Kafka I/O. It imports no Kafka client, so that all logic that depends on time
// compiles and is tested without one. Its subpackages implement the interfaces with sarama:
//
//	connection   options, logins, and the client that a process shares
//	produce      producers and transactions
//	fetch        streams of a partition's records
//	group        membership and commits
//	exactlyonce  joins produce and group
//	progresslog  the progress topic
//	kafkaadmin   topics, groups and offsets
//
// They classify errors, but never decide what happens to a record or when it is due. Every type waits for its goroutines in Close,
// or before Run returns.
package kafkaio
