package setup

import "delay-scheduler/config"

// CarriesAuto reports whether carry: auto is in force for a source. It is not under commit.format: ds1, which cannot record copies.
func CarriesAuto(c *config.Config, src *config.Source) bool {
	return src.Carry == "auto" && c.Commit.Format != "ds1"
}
