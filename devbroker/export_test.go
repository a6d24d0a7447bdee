package devbroker

// ApplyRetention does at once what the broker does periodically.
func (b *Broker) ApplyRetention() { b.cluster.ApplyRetention() }
