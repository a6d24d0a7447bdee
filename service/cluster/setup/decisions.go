package setup

import "delay-scheduler/config"

// DecisionGroup returns the consumer group whose committed offsets store an operator's decisions about held records.
// The scheduler's own group cannot store them, because Kafka lets only members commit to a group that has members.
func DecisionGroup(c *config.Config) string { return c.Group.ID + "-accepted" }

// DecisionAuthorGroup returns the consumer group whose commit metadata says who decided to send or drop held records. The format is an
// audit entry, a space and the decision. The operator's name cannot be stored with the decision itself, because released
// schedulers ignore a decision that has extra text.
func DecisionAuthorGroup(c *config.Config) string { return DecisionGroup(c) + "-by" }
