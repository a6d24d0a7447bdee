// Package downtime tells for how long a group may be without members, because Kafka's retentions go on meanwhile. It keeps no state.
package downtime

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset/evidence"
)

const (
	// lookupTimeout is how long the brokers' answers may delay a stop.
	lookupTimeout = time.Second
	// A partition renews its snapshot after snapshotAge, or after the progress topic's retention divided by snapshotDivisor.
	snapshotAge, snapshotDivisor = 24 * time.Hour, 4
)

// Stop is what a member leaves behind. A retention of 0 is unlimited or unknown.
type Stop struct {
	At         time.Time
	Partitions []Partition
	// Restorable is true if the checkpoints let every partition continue without a hold after its commit has expired.
	Restorable        bool
	ProgressRetention time.Duration
	Schedules         bool // there are schedules, and not all their commits have a checkpoint

	keptFor    time.Duration // offsets.retention.minutes; 0: unknown
	keptForErr error         // why keptFor is only Kafka's default
}

// Partition is a source partition of the member.
type Partition struct {
	Topic     string
	ID        int32
	Watermark int64
	Pending   bool // there are records from the watermark on
	Retention time.Duration

	oldest time.Time // the timestamp at the watermark; zero: unknown
}

type limit struct {
	at  time.Time
	why string
}

// Log says by when a member must run again, and why.
func (s *Stop) Log(ctx context.Context, admin *kafkaadmin.Admin, log *zap.Logger) {
	if len(s.Partitions) == 0 && !s.Schedules {
		return
	}
	s.lookUp(ctx, admin)
	if fields := s.fields(); len(fields) > 0 {
		log.Info("if this was the last member, one must run again in time", fields...)
	}
}

func (s *Stop) fields() (fields []zap.Field) {
	if limits := s.limits(); len(limits) > 0 {
		var later []string
		for _, l := range limits[1:] {
			later = append(later, l.at.UTC().Format(time.RFC3339)+": "+l.why)
		}
		fields = append(fields, zap.String("by", limits[0].at.UTC().Format(time.RFC3339)), zap.String("otherwise", limits[0].why), zap.Strings("later", later))
	}
	if s.keptForErr != nil {
		// A start that cannot read the setting either takes a commit that expires within 7 days for a deleted one.
		fields = append(fields, zap.String("assumed", "offsets.retention.minutes is 7 days. If it is less, start a member within that time, "+
			"or overdue records can be held, even those that were sent. Reading it needs DescribeConfigs on the cluster, and failed: "+s.keptForErr.Error()))
	}
	return fields
}

func (s *Stop) lookUp(ctx context.Context, admin *kafkaadmin.Admin) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.keptFor, s.keptForErr = admin.OffsetsRetention(ctx) })
	from := map[string]map[int32]int64{}
	wanted := map[delay.Position]*Partition{}
	for i, p := range s.Partitions {
		if !p.Pending || p.Retention == 0 {
			continue
		}
		if from[p.Topic] == nil {
			from[p.Topic] = map[int32]int64{}
		}
		from[p.Topic][p.ID] = p.Watermark
		wanted[delay.Position{Topic: p.Topic, Partition: p.ID}] = &s.Partitions[i]
	}
	admin.EachFirstRecord(ctx, from, func(rec delay.Record) { // After an error, the limit says what is unknown.
		if rec.Timestamp > 0 {
			wanted[delay.Position{Topic: rec.Topic, Partition: rec.Partition}].oldest = time.UnixMilli(rec.Timestamp)
		}
	})
}

// limits returns the limits of the stop, the earliest first.
func (s *Stop) limits() (all []limit) {
	if l, limited := s.sourceLimit(); limited {
		all = append(all, l)
	}
	const expire = "the commits expire (offsets.retention.minutes), and "
	expiry := s.At.Add(cmp.Or(s.keptFor, evidence.DefaultKeptFor))
	if s.Schedules {
		all = append(all, limit{expiry, expire + "schedules may skip the runs that they have missed"})
	}
	if !s.Restorable {
		all = append(all, limit{expiry, expire + "overdue records are held until you run scheduler offsets accept"})
	}
	if kept := s.ProgressRetention; kept > 0 {
		left := kept - min(kept/snapshotDivisor, snapshotAge)
		all = append(all, limit{s.At.Add(left), "retention.ms of the progress topic deletes the list of sent records, and overdue records are held"})
	}
	slices.SortStableFunc(all, func(a, b limit) int { return a.at.Compare(b.at) })
	return all
}

// sourceLimit returns when a source first deletes a record that is pending, or is written during the stop.
func (s *Stop) sourceLimit() (first limit, limited bool) {
	unread := ""
	for _, p := range s.Partitions {
		if p.Retention == 0 {
			continue
		}
		written := s.At
		switch {
		case p.Pending && p.oldest.IsZero():
			unread = "; that can be sooner, because the oldest pending record of " + p.Topic + " could not be read"
		case p.Pending && p.oldest.Before(written):
			written = p.oldest
		}
		if at := written.Add(p.Retention); !limited || at.Before(first.at) {
			first = limit{at, "retention.ms of " + p.Topic + " deletes unsent records, and they are lost"}
			limited = true
		}
	}
	first.why += unread
	return first, limited
}
