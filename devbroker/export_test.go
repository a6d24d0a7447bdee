package devbroker

// ApplyRetention does at once what the broker does every hour.
func (b *Broker) ApplyRetention() { b.cluster.ApplyRetention() }
