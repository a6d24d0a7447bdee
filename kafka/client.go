package kafka

import "delay-scheduler/kafka/internal/connection"

// Client holds what the components of one process share about a cluster. See Options.Client.
type Client connection.Client
