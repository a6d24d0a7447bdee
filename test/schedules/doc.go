// Package schedules tests recurring schedules through the scheduler binary. It imports no product code to create the schedules
// or to check their runs.
package schedules
