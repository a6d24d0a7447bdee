package token

// The Kafka client looks for these methods in its token source: see tokenCache in internal/kafkaio/connection.
var _ interface {
	Refresh() error
	Rejected(token string)
} = (*Cache)(nil)
