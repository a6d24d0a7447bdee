package preflight

func (j *judge) unreachable() {
	if j.LoginFailed {
		j.add(IDBrokers, Fail, "kafka.sasl", "cannot log in: "+j.Unreachable, "correct the setting that the error names")
		return
	}
	j.add(IDBrokers, Fail, "kafka.brokers", "no broker answers: "+j.Unreachable, "check kafka.brokers, the network, and that the brokers are up")
}
