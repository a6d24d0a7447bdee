package evidence

import (
	"fmt"
	"time"
)

// LeftToInterval is how often a lookup is repeated while it sets Facts.LeftTo.
const LeftToInterval = 5 * time.Second

// WhyLeft explains Facts.LeftTo to an operator.
func WhyLeft(group string) string {
	return fmt.Sprintf("the topic is left alone until scheduler group %q has not read it for 10 minutes, because only a pattern matches it here", group)
}

// LeftAdvice tells the operator what to do about a topic that is left alone.
const LeftAdvice = "narrow the pattern; or, to take the topic now, stop that group and list the topic by name"
