package config

// StepsJitter is the default jitter of a policy with steps. Whoever lists intervals means them, so it adds little.
const StepsJitter = 0.1

// fillJitter sets the jitter of the policies that have steps and none of their own. given has the paths of the keys that were set.
// A source with a delay or a ladder adds no jitter. Its value stays, because commits hash it.
func (c *Config) fillJitter(given map[string]bool) {
	for i := range c.Sources {
		r := c.Sources[i].Retry
		hasSteps := r != nil && len(r.Steps) > 0
		if hasSteps && !given[indexed("sources", i)+".retry.jitter"] {
			r.Jitter = StepsJitter
		}
	}
}
