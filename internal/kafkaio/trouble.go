package kafkaio

// Trouble is one reason why the process is degraded: a problem that impairs the process without stopping it.
type Trouble struct {
	Reason  string `json:"reason"`            // one of a fixed list of values, used as a metric label
	Subject string `json:"subject,omitempty"` // the affected topic or component
	Detail  string `json:"detail"`
}

// Reasons for which the Kafka clients report the process as degraded.
const (
	// DegradedQuota means that a broker throttles produce or fetch requests, so records may be late.
	DegradedQuota = "quota"
	// DegradedOtherCluster means that a broker address leads to another cluster than the process began with, and is not used.
	DegradedOtherCluster = "other_cluster"
)
