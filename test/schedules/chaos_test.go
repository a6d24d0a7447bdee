//go:build chaos

package schedules

import (
	"testing"
	"time"
)

func TestChaosSchedulesSurviveKills(t *testing.T) {
	eachDelivery(t, plan{schedules: 1000, kills: 30, between: 3 * time.Second, compactAfter: time.Minute})
}
