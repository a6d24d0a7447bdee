package inspect

import (
	"cmp"
	"slices"

	"delay-scheduler/preflight"
)

// Seats returns the sorted names of a group's members, and the index of the one with the given id, or -1. A name is
// the instance id if there is one, because a static member restarts under a new id without the others noticing.
func Seats(group preflight.Group, id string) (names []string, own int) {
	var ownName string
	for _, m := range group.Members {
		name := cmp.Or(m.InstanceID, m.ID)
		if names = append(names, name); m.ID == id {
			ownName = name
		}
	}
	slices.Sort(names)
	return names, slices.Index(names, ownName)
}
