// Package targets pauses targets and limits their rates for a whole group.
//
// Service is the operator's side: it writes pauses to the state topic and waits for the members to
// confirm them. Member is a scheduler's side: it follows that topic and feeds its Limiter, which the
// partition loops ask before they send.
//
// Members that send to a limited target report their demand five times a second. All members read
// the same reports in the same order, so the max-min fair shares that they compute add up to the
// limit. A member that does not read its own reports back uses at most the limit divided by the
// number of members.
package targets
