// Package targets pauses targets and limits their rates for a whole group.
//
// Operators use a Service, which writes pauses to the group's state topic and waits for the members to confirm them. Each
// scheduler runs a Member, which reads that topic and updates a Limiter. The partition loops ask the Limiter before they send.
//
// A rate limit is enforced as at most n records in any sliding window of a second or more. A record counts from
// when it is passed to the producer until one window after it is acknowledged or fails. So the limit holds in the
// target's log, whatever the latency. Each process keeps its own records within its share of n (its allowance),
// and the shares add up to at most n:
//
//   - By default, the members divide n equally (seats.go). Members whose limits cannot cover the same targets do not count.
//   - Members that can use the state topic instead write a request (claim) for the share that they need (claims.go).
//     A member gets its share when it reads its own request back, as far as the earlier requests leave room. The
//     default share of a member that writes no requests (a silent member) stays reserved for it.
//   - Members without partitions write no requests, and nothing is reserved for them (standby.go).
//   - If there are more owners than n and one is silent, they take turns in time slots of the wall clock. Only this
//     method needs their clocks to agree.
//
// A share shrinks at once, but grows only when the records of the process that had it before have left the window. Within a
// process, the source partitions that wait for a target take turns (queue.go).
//
// Retries count against their business topic's limit. A tenant's rate is one more limit, whose bucket and claim exist only around
// the tenant's turns (tenant_rates.go).
package targets
