//go:build chaos

package cases

// What `make chaos-kills` has more of.
const (
	kills     = 30     // of consumers, and as many of schedulers
	failures  = 20_000 // at once
	deskKills = 50     // of what reads dead letters
)
