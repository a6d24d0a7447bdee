package admin

import (
	"fmt"
	"maps"
	"slices"
)

// applyPartitionCounts gives each topic that the options name its own count.
func (e *exporter) applyPartitionCounts(business []string) error {
	for _, name := range slices.Sorted(maps.Keys(e.options.PartitionsOf)) {
		count := e.options.PartitionsOf[name]
		i := e.indexOf(name)
		if i < 0 && slices.Contains(business, name) {
			continue // requestFor has applied it.
		}
		if i < 0 {
			return fmt.Errorf("--partitions names %q, must name a business topic or a topic of the export", name)
		}
		if name == e.config.StateTopic() && count != 1 {
			return fmt.Errorf("--partitions gives %s %d partitions, but the state topic must have 1", name, count)
		}
		e.list.Topics[i].Partitions = count
	}
	return nil
}
