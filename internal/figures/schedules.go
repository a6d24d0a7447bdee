package figures

import "fmt"

// nearLimit is the percentage of a schedule limit from which its use is reported.
const nearLimit = 80

// Schedules is what status and check note about a partition of a schedule topic.
type Schedules struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// CountPercent and BytesPercent are the use of schedules.max_count and schedules.max_bytes.
	CountPercent int `json:"count_percent"`
	BytesPercent int `json:"bytes_percent"`
	Ended        int `json:"ended"` // schedules that have no run left
}

// NearLimit reports whether the partition will soon refuse new schedules.
func (s Schedules) NearLimit() bool { return max(s.CountPercent, s.BytesPercent) >= nearLimit }

// Usage describes the use of the limits.
func (s Schedules) Usage() string {
	return fmt.Sprintf("partition %d uses %d%% of schedules.max_count and %d%% of schedules.max_bytes; ended schedules: %d",
		s.Partition, s.CountPercent, s.BytesPercent, s.Ended)
}
