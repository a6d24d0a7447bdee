package config

import "slices"

// inheritNames gives the top-level names to the sources that do not set their own. given has the paths of the keys that were set.
func (c *Config) inheritNames(given map[string]bool) {
	for i := range c.Sources {
		s := &c.Sources[i]
		own := given[indexed("sources", i)+".names"] && s.Names != ""
		switch {
		case own && s.Names == "partition":
			c.chosePartition = append(c.chosePartition, i)
		case !own && c.NameScope != "":
			s.Names = c.NameScope
		}
	}
}

// NamesUnset reports whether the source with this index scopes names to the partition only because that is the default.
func (c *Config) NamesUnset(source int) bool {
	chosen := c.NameScope != "" || slices.Contains(c.chosePartition, source)
	return !chosen && c.Sources[source].Names != "key"
}

// namesWarnings warns if every source overrides the top-level names.
func (c *Config) namesWarnings() []string {
	if c.NameScope == "" || slices.ContainsFunc(c.Sources, func(s Source) bool { return s.Names == c.NameScope }) {
		return nil
	}
	return []string{"names (" + c.NameScope + ") has no effect: every source sets its own names"}
}
