package app

import (
	"delay-scheduler/config"
	"delay-scheduler/deadletter"
	"delay-scheduler/delay"
)

// maskedName hides a record's name if dead_letters.mask hides any part of it.
func maskedName(c *config.Config, name string) string {
	if name == "" {
		return ""
	}
	rec := delay.Record{Headers: []delay.Header{{Key: []byte(delay.HeaderDelayName), Value: []byte(name)}}}
	if _, _, headers := deadletter.NewMask(c.DeadLetters.Mask).Show(&rec); headers[0].Masked {
		return "***"
	}
	return name
}
