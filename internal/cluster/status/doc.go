// Package status gives every process a view of the whole group. Members have no connections to each other: each
// writes a [Report] to the status topic every [Interval], and a [Reader] merges the latest reports into a [View].
//
// The coordinator's description of the group decides whose reports count, and the brokers' timestamps decide how old
// they are. Whatever no current report covers is unknown. Delivery never waits for this package.
package status
