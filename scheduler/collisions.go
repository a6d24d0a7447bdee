package scheduler

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
)

// collisionReportedFor is how long the process reports itself degraded after a record has cancelled one with the same delay-name
// but another key.
const collisionReportedFor = 15 * time.Minute

// collisions reports each cancel or replacement that removes a pending record with the same delay-name but another key. That can
// happen when sources[].names is "partition". It gives the offset and never the name, which dead_letters.mask may hide.
type collisions struct {
	*scope

	counter prometheus.Counter
	from    int64 // an earlier owner has reported the collisions below this offset

	count  int
	latest int64 // offset of the latest cancel or replacement that collided
	at     time.Duration
}

// add counts a collision: the record at offset at has cancelled a record with the same name but another key.
func (c *collisions) add(at int64) {
	if at < c.from {
		return
	}
	c.counter.Inc()
	c.latest = at
	c.at = c.clock.Boot()
	c.count++
	if c.count == 1 {
		c.log.Warn("a record has replaced or cancelled one with the same delay-name and another key: "+collisionFix, zap.Int64("offset", at))
	}
}

const collisionFix = "set sources[].names to key, or give a record, its replacements and its cancel the same key"

func (c *collisions) describe(st *PartitionStatus, boot time.Duration) {
	switch {
	case c.count == 0 || boot-c.at >= collisionReportedFor:
	case c.source.NamesPerKey:
		st.collision = fmt.Sprintf("records from before the change of sources[].names to key have replaced or cancelled %d with the same delay-name "+
			"and another key, the latest at offset %d: send those again", c.count, c.latest)
	default:
		st.collision = fmt.Sprintf("records have replaced or cancelled %d with the same delay-name and another key, the latest at offset %d: %s",
			c.count, c.latest, collisionFix)
	}
}
