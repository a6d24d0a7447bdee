package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/app"
	"delay-scheduler/delay"
)

// retryTopics are the flags for topics that not every business topic has.
type retryTopics struct {
	groups, ladder []string
}

func (r *retryTopics) add(c *cobra.Command) {
	c.Flags().StringArrayVar(&r.groups, "group", nil, "include the redelivery topic of this consumer group (repeatable)")
	c.Flags().StringSliceVar(&r.ladder, "ladder", nil, "include a retry topic for each of these delays, such as 30s,5m,1h")
}

// rungs are the delays by the names that the topics get: no dot in them, and no sign.
func (r *retryTopics) rungs() ([]app.Rung, error) {
	var all []app.Rung
	for _, name := range r.ladder {
		ms, err := parseDelay(name)
		if err != nil || ms == 0 || !delay.ValidRung(name) {
			return nil, fmt.Errorf("--ladder has %q, must be delays in whole numbers such as 500ms, 30s, 5m, 1h or 1d", name)
		}
		all = append(all, app.Rung{Name: name, Delay: time.Duration(ms) * time.Millisecond})
	}
	return all, nil
}
