// Package storecheck detects a misconfiguration: processes of one scheduler group that run the DLQ service with different
// incident stores. It compares the store ids in the processes' status reports. Only Check.Run writes the result.
package storecheck

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/deadletter"
)

const (
	// The pause between comparisons of store ids doubles from minPause to maxPause, so that a mismatch at startup is found soon
	// and later checks cost little. If another process starts later, its own first comparison finds the mismatch.
	minPause = time.Second
	maxPause = time.Minute
	// degradedPause is the longest pause while the stores differ, so that the warning ends soon after the fix.
	degradedPause = 5 * time.Second
	// maxNamed is how many processes the warning names.
	maxNamed = 3
)

// Service is the part of the DLQ service that a Check uses.
type Service interface {
	StoreID() string // empty while the store is closed
	SharesStore() bool
}

// Check holds the result of the latest comparison. The zero value is ready to use.
type Check struct {
	found atomic.Pointer[[]kafkaio.Trouble] // nil until the first comparison
}

// Run periodically compares this process's store id with those in the group's status reports, until ctx ends. While the reports
// cannot be read, the previous result is kept.
func (c *Check) Run(ctx context.Context, s Service, read func(context.Context) (*status.View, error), log *zap.Logger) {
	warned := false
	longest := maxPause
	for checks := 0; wait.Sleep(ctx, wait.Backoff(minPause, longest, checks)); {
		own := s.StoreID()
		if own == "" {
			continue
		}
		checks++
		v, err := read(ctx)
		if err != nil {
			log.Debug("cannot compare the incident stores of the group", zap.Error(err))
			continue
		}
		if v.Local != "" && len(v.Members) > 1 && !s.SharesStore() && !warned {
			warned = true
			log.Warn("cannot tell whether the group has other SQLite incident stores than this one: "+
				"if several processes run the DLQ service, give all the same dead_letters.store_file", zap.String("why", v.Local))
		}
		if v.Local != "" {
			continue
		}
		found := compare(v, own)
		c.found.Store(&found)
		longest = maxPause
		if len(found) > 0 {
			longest = degradedPause
		}
	}
}

// Troubles returns a health warning if another process of the group uses a different incident store, and otherwise nil.
func (c *Check) Troubles() []kafkaio.Trouble {
	if found := c.found.Load(); found != nil {
		return *found
	}
	return nil
}

func compare(v *status.View, own string) []kafkaio.Trouble {
	var others []string
	for _, m := range slices.Concat(v.Members, v.Services) {
		if m.State == status.Reporting && m.Report.Store != "" && m.Report.Store != own {
			others = append(others, fmt.Sprintf("%.60q has %.20q", m.Name, m.Report.Store))
		}
	}
	if len(others) == 0 {
		return nil
	}
	if more := len(others) - maxNamed; more > 0 {
		others = append(others[:maxNamed], fmt.Sprintf("and %d more differ", more))
	}
	return []kafkaio.Trouble{{Reason: deadletter.DegradedSeparateStores, Detail: fmt.Sprintf(
		"this process has the incident store %q, but %s. Each store knows only its own replays and decisions: "+
			"give all the same dead_letters.store_file, or run the DLQ service in one process", own, strings.Join(others, ", "))}}
}
