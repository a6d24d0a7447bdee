package kafka

import "delay-scheduler/kafka/internal/connection"

// Temporary reports whether a request of an Admin that failed with err may succeed if it is repeated.
func Temporary(err error) bool { return connection.Temporary(err) || connection.IsTransport(err) }
