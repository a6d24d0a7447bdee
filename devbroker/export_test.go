package devbroker

// ApplyRetention runs the broker's periodic retention check now.
func (b *Broker) ApplyRetention() { b.cluster.ApplyRetention() }

// CreateTopic creates a topic unless it exists. With 0 partitions it gets the broker's default.
func (b *Broker) CreateTopic(name string, partitions int) error {
	return b.createTopic(Topic{name, partitions}, nil)
}
