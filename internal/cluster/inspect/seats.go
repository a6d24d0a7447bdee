package inspect

import (
	"cmp"
	"slices"

	"delay-scheduler/preflight"
)

// Seats returns the sorted names of a consumer group's members, and the index of the member with the given id, or -1. A static
// member's name is its instance id, which survives a restart. Its member id would change without the other members noticing.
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
