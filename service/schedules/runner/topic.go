package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/service/cluster/topicadmin"
)

const (
	// checkTimeout bounds one check of a topic.
	checkTimeout = 30 * time.Second
	// recheckAfter is how soon a topic's settings are requested again after the request has failed.
	recheckAfter = time.Second
)

// watchTopic periodically checks the topic's settings and looks for duplicate schedule names, until ctx ends. It runs in its
// own goroutine, and shares only p.status with partition.run.
func (p *partition) watchTopic(ctx context.Context) {
	names := placements{limit: p.limits.MaxCount, twice: map[uint64]bool{}}
	for pause := time.Duration(0); pause == 0 || wait.Sleep(ctx, pause); {
		checking, cancel := wait.WithTimeout(ctx, checkTimeout)
		pause = p.config.Kafka.MetadataRefresh
		if !p.checkSettings(checking) {
			pause = recheckAfter
		}
		if p.id == 0 && p.status.get().usable { // Only the owner of partition 0 looks for duplicate names, in the whole topic.
			names.read(checking, p)
			p.status.update(func(s *state) { s.twice = len(names.twice) })
		}
		cancel()
	}
}

// checkSettings updates the status from the topic's settings. It returns false if the brokers did not give them.
func (p *partition) checkSettings(ctx context.Context) bool {
	defer wait.Signal(p.status.checked)
	all, err := topicadmin.Settings(ctx, p.watcher, p.topic)
	forbidden := errors.Is(err, connection.ErrForbidden)
	unsupported := errors.Is(err, connection.ErrUnsupported)
	if err != nil && !forbidden && !unsupported {
		p.status.update(func(s *state) {
			s.deleted = errors.Is(err, connection.ErrUnknownTopic)
			if !s.usable && s.err == nil {
				s.err = err
			}
		})
		return false
	}
	// What an operator may be unable to change is only logged, so that it does not degrade the process for ever.
	warning := spec.ShortCompactionLag(all[p.topic])
	if unsupported {
		warning = fmt.Sprintf("%v: make sure that the topic is compacted and has LogAppendTime", err)
	}
	if warning != "" && warning != p.status.get().warning {
		p.log.Warn("the schedule topic may lack a setting", zap.String("detail", warning))
	}
	p.status.update(func(s *state) { s.warning = warning })
	problems, stops := spec.TopicFaults(all[p.topic])
	if forbidden {
		problems = append(problems, "its settings cannot be checked: grant DescribeConfigs on it")
	}
	if _, read := p.config.ScheduleSource(p.topic); !read {
		problems = append(problems, "its runs would go to "+p.source+", which is not a source: add that topic to sources")
		stops = true
	}
	detail := strings.Join(problems, "; ")
	if stops {
		detail = "no runs are written: " + detail
	}
	p.status.update(func(s *state) {
		s.usable = !stops
		s.deleted = false
		s.settings = detail
		s.stopped = stops
		s.lag = spec.CompactionLagOf(all[p.topic])
	})
	return true
}

// placements finds the schedule names that are in more than one partition of a topic. It keeps only the names' hashes.
type placements struct {
	limit      int
	partitions []placement
	twice      map[uint64]bool
}

type placement struct {
	next int64
	// written maps the hash of each schedule's name to the append time of its latest record. A negative time marks a tombstone
	// that deleted nothing in this partition, and may have been meant for another partition.
	written map[uint64]int64
}

// read reads the new records of every partition, and updates n.twice, the schedule names found in more than one partition. After a
// failure, the next call continues where this one stopped.
func (n *placements) read(ctx context.Context, p *partition) {
	bounds, err := p.watcher.Bounds(ctx, p.topic)
	if err != nil || len(bounds) < 2 {
		return
	}
	for len(n.partitions) < len(bounds) {
		n.partitions = append(n.partitions, placement{written: map[uint64]int64{}})
	}
	for id, b := range bounds {
		part := &n.partitions[id]
		part.next = max(part.next, b.Start)
		if part.next >= b.End {
			continue
		}
		for batch, err := range logread.Batches(ctx, p.fetcher.Recall(p.topic, id, p.topicID, []kafkaio.Range{{From: part.next, Below: b.End}})) {
			if err != nil || batch.Err != nil {
				return
			}
			for i := range batch.Records {
				n.add(part, &batch.Records[i])
			}
			part.next = min(batch.Next, b.End)
		}
	}
}

func (n *placements) add(part *placement, rec *delay.Record) {
	hash := spec.Hash(string(rec.Key))
	at, known := part.written[hash]
	switch {
	case rec.Value == nil && at > 0:
		delete(part.written, hash)
	case !known && len(part.written) >= 2*n.limit:
	case rec.Value == nil:
		part.written[hash] = -rec.Timestamp
	default:
		part.written[hash] = rec.Timestamp
	}
	var live, written, deleted int64
	for _, other := range n.partitions {
		at := other.written[hash]
		written = max(written, at)
		deleted = max(deleted, -at)
		if at > 0 {
			live++
		}
	}
	delete(n.twice, hash)
	if live > 1 || live == 1 && deleted > written {
		n.twice[hash] = true
	}
}

// watchNamed reports the schedule topics that the configuration lists by name and that do not exist.
func (r *Runner) watchNamed(ctx context.Context) {
	named := slices.DeleteFunc(slices.Clone(r.config.Schedules.Topics), func(name string) bool { return !delay.ValidTopic(name) })
	for more := len(named) > 0; more; more = wait.Sleep(ctx, r.config.Kafka.MetadataRefresh) {
		topics, err := r.watcher.DescribeTopics(ctx, named...)
		if err != nil {
			continue // Ignore the error: Troubles already reports an unreachable cluster.
		}
		var missing []kafkaio.Trouble
		for _, name := range named {
			if err := topics[name].Err; errors.Is(err, connection.ErrUnknownTopic) || errors.Is(err, connection.ErrForbidden) {
				detail := fmt.Sprintf("%s does not exist, or Describe is not granted on it: run scheduler topics create", name)
				missing = append(missing, kafkaio.Trouble{Reason: ReasonTopic, Subject: name, Detail: detail})
			}
		}
		r.mu.Lock()
		r.missing = missing
		r.mu.Unlock()
	}
}
