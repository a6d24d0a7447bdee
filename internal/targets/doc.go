// Package targets pauses targets and limits their rates for a whole group.
//
// Operators use a Service, which writes pauses to the group's state topic and waits for the members to confirm them. Each
// scheduler runs a Member, which reads that topic and updates a Limiter. The partition loops ask the Limiter before they send.
//
// A rate limit is enforced as at most n records in any window of a second or more. A record counts from its hand-over
// until one window after its outcome, so that the limit holds in the target's log whatever the latency. Each process
// counts its own records and keeps them within its allowance, and the allowances add up to at most n:
//
//   - By default, a member's allowance is its equal part of n (seats.go).
//   - Members that can use the state topic claim what they need instead (claims.go). A claim is granted when its
//     writer reads it back, as far as the claims before it leave room. The equal parts of silent members stay free.
//   - If the members outnumber n and one is silent, they take turns in time slots. Only this depends on their clocks.
//
// An allowance falls at once, and rises only when the records of its previous holder have left the window. Within a
// process, the lanes that wait for a target take turns (queue.go).
package targets
