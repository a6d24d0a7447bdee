// Package status gives every process a view of the whole group. Members have no connections to each other: each
// writes a [Report] to the status topic every [Interval], and a [Reader] merges the latest reports into a [View].
//
// A report counts only if DescribeGroups lists its writer as a member. Its age is measured by the broker's timestamp. A member or
// partition without a current report is shown as unknown. Delivery never waits for this package.
package status
