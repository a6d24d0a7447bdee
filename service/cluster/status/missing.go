package status

import (
	"context"
	"maps"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/missing"
)

// WatchTopics looks for missing sources and targets until ctx ends. Without it, the reports list none.
func (w *Writer) WatchTopics(ctx context.Context, cluster missing.Cluster) {
	w.missing.Run(ctx, cluster)
}

// neededTopics returns the named sources and the targets of pending records, except those that the report shows to exist.
func (w *Writer) neededTopics(r *Report) []string {
	if r.Member == "" && !r.NoSources { // It is still joining, or runs no scheduler.
		return nil
	}
	needed := map[string]bool{}
	for _, name := range w.sources {
		needed[name] = true
	}
	if r.Forecast != nil {
		for _, t := range r.Forecast.Targets {
			if delay.ValidTopic(t.Target) {
				needed[t.Target] = true
			}
		}
	}
	for i := range r.Partitions {
		delete(needed, r.Partitions[i].Topic)
	}
	return slices.Sorted(maps.Keys(needed))
}
