package setup

import "delay-scheduler/config"

// DecisionGroup returns the consumer group whose commits store operators' decisions about held records.
func DecisionGroup(c *config.Config) string { return c.Group.ID + "-accepted" }

// DecisionAuthorGroup returns the consumer group whose commits say who made those decisions.
func DecisionAuthorGroup(c *config.Config) string { return DecisionGroup(c) + "-by" }
