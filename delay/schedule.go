package delay

// The headers that define a schedule. Its runs do not have them.
const (
	HeaderScheduleCron   = "schedule-cron"
	HeaderScheduleEvery  = "schedule-every"
	HeaderScheduleZone   = "schedule-zone"
	HeaderScheduleStart  = "schedule-start"
	HeaderScheduleEnd    = "schedule-end"
	HeaderScheduleMissed = "schedule-missed"
	HeaderScheduleJitter = "schedule-jitter"
	HeaderSchedulePaused = "schedule-paused"
)

// The headers that a run gets.
const (
	HeaderScheduleTime    = "schedule-time"
	HeaderScheduleSkipped = "schedule-skipped"
)
