package dlq

import (
	"context"

	"delay-scheduler/service/deadletter"
)

const (
	// windowBytes limits the memory of the dead letters whose records are read from Kafka together. It is large, because each such
	// read also costs a producer's whole batch in every partition, and a burst's batches can add up to 32 MiB.
	windowBytes = 64 << 20
	// incidentBytes is the memory of an incident in a window, without its strings and its record.
	incidentBytes = 600
)

// eachLetter passes the matching dead letters to take, until that fails. limit, unless it is 0, is how many are needed. Unless records
// is set, it fills in only their incidents. A scan has no order across partitions. Other backends give the newest first.
func (d *backendFlags) eachLetter(ctx context.Context, backend deadletter.Operations, f deadletter.Filter, limit int, records bool, take func(deadletter.DetailView) error) error {
	if scan, ok := backend.(deadletter.Streamer); ok {
		return scan.Stream(ctx, f, records, take)
	}
	if records {
		return d.eachWindow(ctx, backend, f, limit, func(window []deadletter.Incident) error {
			return backend.ShowEach(ctx, window, take)
		})
	}
	return d.eachPage(ctx, backend, f, limit, func(page deadletter.Listing) error {
		for i := range page.Incidents {
			if err := take(deadletter.DetailView{Incident: page.Incidents[i]}); err != nil {
				return err
			}
		}
		return nil
	})
}

// eachWindow is like eachPage, but passes as many dead letters at once as fit in windowBytes with their records.
func (d *backendFlags) eachWindow(ctx context.Context, backend deadletter.Operations, f deadletter.Filter, limit int, do func([]deadletter.Incident) error) error {
	var window []deadletter.Incident
	bytes := 0
	err := d.eachPage(ctx, backend, f, limit, func(page deadletter.Listing) error {
		for _, i := range page.Incidents {
			window = append(window, i)
			bytes += incidentBytes + len(i.Key) + len(i.Class) + len(i.Message) + len(i.Detail) + i.Size
			if bytes < windowBytes {
				continue
			}
			if err := do(window); err != nil {
				return err
			}
			window = window[:0]
			bytes = 0
		}
		return nil
	})
	if err != nil {
		return err
	}
	return do(window)
}
