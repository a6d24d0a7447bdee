package scheduler

import (
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// Under Source.CarryAuto, commits have no verdicts until something must be copied. The carrier then asks for them as a client does
// before a reschedule, with a delay.VerdictRequest in the log. Until Kafka deletes it, that also binds a later owner whose source has no
// carry, and which could otherwise take a late copy for a pending record. And without the Write ACL, the commits stay as they are.

// requestsPerRetention is how often a partition that carries repeats its request, so that one outlasts every copy on its way.
const requestsPerRetention = 4

// verdictRequest is the latest request of a carrier.
type verdictRequest struct {
	writing bool
	end     int64 // the offset after it; 0: there is none
	at      int64 // when it was written, in epoch ms
}

// needsRequest reports whether a request must be written before the next copy.
func (c *carrier) needsRequest(now int64) bool {
	return c.auto != nil && (c.request.end == 0 || now-c.request.at >= c.retention/requestsPerRetention)
}

func (c *carrier) writeRequest(now int64) {
	c.request = verdictRequest{writing: true, at: now}
	c.write([]delay.Outgoing{delay.VerdictRequest(c.claim.Topic)})
}

// awaitsVerdicts reports whether copies must wait for a later commit than this one, which has no verdicts. They do not wait for the
// answer to a repeated request, for which a full commit has no room.
func (c *carrier) awaitsVerdicts(commit sentCommit, now int64) bool {
	return !c.needsRequest(now) && offset.Version(commit.metadata) < 3
}
