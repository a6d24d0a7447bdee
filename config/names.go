package config

import (
	"cmp"
	"slices"
)

// inheritNames gives the top-level names to the sources that do not set their own. given has the paths of the keys that were set.
func (c *Config) inheritNames(given map[string]bool) {
	for i := range c.Sources {
		s := &c.Sources[i]
		if own := given[indexed("sources", i)+".names"] && s.Names != ""; !own {
			s.Names = cmp.Or(c.NameScope, defaultSource().Names)
		}
	}
}

// namesWarnings warns if every source overrides the top-level names.
func (c *Config) namesWarnings() []string {
	if c.NameScope == "" || slices.ContainsFunc(c.Sources, func(s Source) bool { return s.Names == c.NameScope }) {
		return nil
	}
	return []string{"names (" + c.NameScope + ") has no effect: every source sets its own names"}
}
