package figures

import "math"

// NothingDue is the value of Outlook.Next if nothing is pending.
const NothingDue = math.MaxInt64

// Outlook says what a source or schedule partition still has to do by now, and when it next has work.
type Outlook struct {
	Topic     string
	Partition int32
	Position  int64 // the next offset to read
	Next      int64 // the earliest due time after now, in epoch ms
	Waits     []Wait
}

// Wait is something that is due and not done.
type Wait struct {
	Subject string // a target, or a topic and partition
	Reason  WaitReason
	Detail  string
}

// WaitReason says why something is not done. The values are part of the API of "scheduler dev".
type WaitReason string

// The values of WaitReason.
const (
	WaitPaused      WaitReason = "paused"
	WaitHeld        WaitReason = "held"
	WaitRateLimit   WaitReason = "rate_limit"
	WaitBreaker     WaitReason = "circuit_breaker"
	WaitTransaction WaitReason = "open_transaction"
	WaitFailing     WaitReason = "failing"
	// WaitBusy is work that normally ends by itself within milliseconds. It is reported only if it does not.
	WaitBusy WaitReason = "stalled"
)
