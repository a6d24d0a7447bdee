//go:build !chaos

package cases

// What `make chaos-kills` has more of.
const (
	kills     = 5    // of consumers, and as many of schedulers
	failures  = 2000 // at once
	deskKills = 5    // of what reads dead letters
)
